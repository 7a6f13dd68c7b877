package fsm

import "github.com/fencekv/fencekv/fsm/codec"

// Configure replaces the settings.
type Configure struct{ Settings Settings }

// Kind returns KindConfigure.
func (*Configure) Kind() Kind { return KindConfigure }

func (*Configure) traits() traits { return byCluster(Level1) }

func (*Configure) needs(_ *Request, to []Need) []Need { return to }

func (op *Configure) validate() error { return validateSettings(op.Settings) }

func (op *Configure) encode(e *codec.Encoder) { EncodeSettings(e, op.Settings) }

func (op *Configure) decode(d *codec.Decoder) { *op = Configure{Settings: DecodeSettings(d)} }

func (*Configure) fingerprint(e *codec.Encoder) { e.String("") }

func (op *Configure) apply(b *Batch) Decision {
	b.s.settings = op.Settings
	b.s.windows.Sample = WindowSample{} // the next window follows the new settings
	return b.applied(Recorded)
}

func validateSettings(s Settings) error {
	switch {
	case s.RequestRetentionMs < 1000 || s.RequestRetentionMs > 30*24*3_600_000:
		return invalid("requestRetention", "must be 1 second to 30 days")
	case s.MaxRequests < 1 || s.MaxRequests > 100_000_000:
		return invalid("maxRequests", "must be 1 to 100000000")
	case s.History < 0 || s.History > 64:
		return invalid("history", "must be 0 to 64")
	case s.MaxValue < 1 || s.MaxValue > MaxValueBytes:
		return invalid("maxValue", "must be 1 to %d", MaxValueBytes)
	case s.MaxSize < 1 || s.MaxSize > 1<<50:
		return invalid("maxSize", "must be 1 to %d", int64(1)<<50)
	}
	return nil
}
