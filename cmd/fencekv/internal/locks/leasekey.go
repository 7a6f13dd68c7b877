package locks

import (
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/fencekv/fencekv/client"
	"github.com/fencekv/fencekv/fsm"
	"github.com/fencekv/fencekv/httpapi/wire"
)

// envSlot has the number of the slot for the command of fencekv lock --slots.
const envSlot = "FENCEKV_SLOT"

// keyFlags are the flags of acquire and lock for slots, and for a key that ends with the lease.
type keyFlags struct {
	slots int
	key   string
	value *string // nil without --value
}

func (f *keyFlags) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.Func("slots", "take the lowest free one of this `number` of locks: NAME0/, NAME1/ and so on", func(text string) (err error) {
		if f.slots, err = strconv.Atoi(text); err != nil || f.slots < 1 || f.slots > fsm.MaxSlots {
			return fmt.Errorf("must be 1 to %d", fsm.MaxSlots)
		}
		return nil
	})
	flags.StringVar(&f.key, "lease-key", "", "`key` under the lock that exists as long as the lease; with --slots, its name in the slot (default with --value: NAME)")
	flags.Func("value", "`text` for that key, which replaces its old value for good (default: the name of the holder)", func(text string) error {
		f.value = &text
		return nil
	})
}

// valueFor returns the value of the key, or nil if there is no key.
func (f *keyFlags) valueFor(holder string) []byte {
	switch {
	case f.value != nil:
		return append([]byte{}, *f.value...)
	case f.key != "":
		return []byte(holder)
	}
	return nil
}

// addToRequest returns the request with the flags.
func (f *keyFlags) addToRequest(request wire.Acquire) wire.Acquire {
	request.Slots, request.Key = int64(f.slots), f.key
	if value := f.valueFor(request.Holder); value != nil {
		request.SetValue(value)
	}
	return request
}

func (f *keyFlags) addToOptions(o *client.LockOptions) {
	o.Slots, o.Key, o.Value = f.slots, f.key, f.valueFor(o.Holder)
}

// slotVariables returns what the command under a lease learns about its slot.
func slotVariables(lease *client.Lease) []string {
	if lease.Slot() < 0 {
		return nil
	}
	return []string{envSlot + "=" + strconv.Itoa(lease.Slot())}
}
