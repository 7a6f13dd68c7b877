package client_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/test/kit/bubble"
)

// If this fails, a server whose OnError writes to a blocked log stays unlisted after the trouble has passed.
func TestRegistrationOutlastsBlockedOnError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := bubble.Start(t, 1)
		calls, blocked := make(chan error, 10), make(chan struct{})
		defer close(blocked)
		node := c.Leader()
		node.Stop()
		registration, err := c.Connect(client.Config{}).Register("web/a", nil, client.RegisterOptions{OnError: func(err error) {
			calls <- err
			<-blocked
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer registration.Close()
		<-calls
		node.Start()
		time.Sleep(20 * time.Second)
		if _, err := c.Client().Get(t.Context(), registration.Key()); err != nil {
			t.Errorf("the server is not listed: %v", err)
		}
	})
}
