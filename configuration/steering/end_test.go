package steering

import (
	"testing"

	"github.com/fencekv/fencekv/httpapi/wire"
)

// If this fails, apply --take-over succeeds while a whole service is sick, because another program follows its prefix.
func TestHasOnlySickMachines(t *testing.T) {
	sick, unchecked, passing := consumerOf("app/", wire.ConsumerRefused), consumerOf("app/", wire.ConsumerHealthy), consumerOf("app/", wire.ConsumerHealthy)
	sick.Sick, sick.HasCheck, passing.HasCheck = true, true, true
	for name, c := range map[string]struct {
		status wire.RolloutStatus
		want   bool
	}{
		"another instance passes":      {wire.RolloutStatus{Consumers: []wire.Consumer{sick, passing}}, true},
		"the healthy one has no check": {wire.RolloutStatus{Consumers: []wire.Consumer{sick, unchecked}}, false},
		"only another service passes": {
			wire.RolloutStatus{Consumers: []wire.Consumer{sick, passing}, SickServices: []wire.SickService{{Name: "web1", Sick: 1}}}, false,
		},
	} {
		if got := HasOnlySickMachines(&c.status); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
