package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"

	"github.com/fencekv/fencekv/client"
)

// If a call ends without a response, the outcome of its write is unknown. Send it again with Resend to
// find out. It takes effect at most once.
func ExampleUnknownError_Resend() {
	cfg, err := client.ConfigFromEnv()
	if err != nil {
		log.Fatal(err)
	}
	ctx, giveUp := context.WithCancel(context.Background())
	defer giveUp()
	cfg.Transport = losingTransport{giveUp}
	c, err := client.New(cfg)
	if err != nil {
		log.Fatal(err)
	}
	defer c.Close()

	_, err = c.Put(ctx, "orders/7", []byte("paid"))
	unknown, ok := errors.AsType[*client.UnknownError](err)
	if !ok {
		log.Fatal(err)
	}
	written, err := c.Put(context.Background(), "orders/7", []byte("paid"), unknown.Resend())
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("the first write took effect:", written.Replayed, "version:", written.Version)
	// Output:
	// the first write took effect: true version: 1
}

// losingTransport plays a bad network. When a write takes effect, it loses the response, and
// the caller gives up.
type losingTransport struct{ giveUp func() }

func (t losingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil || response.Header.Get("Fence-Outcome") != "applied" {
		return response, err
	}
	response.Body.Close()
	t.giveUp()
	return nil, errors.New("the connection broke")
}
