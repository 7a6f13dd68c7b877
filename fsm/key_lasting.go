package fsm

// checkMayExpire refuses to put a leased value over a lasting one under a Require, from Level8 on. A put with a
// TTL and the key of a lease bring no token, and their end would delete a result that only a holder may change.
// Keys that are absent or leased pass, so heartbeats work there.
func (d *draft) checkMayExpire(key string) *Decision {
	if d.s.level < Level8 || !d.s.RequiresToken(key) {
		return nil
	}
	if e, exists := d.s.entries.Get(key); !exists || e.Now.Leased {
		return nil
	}
	refusal := d.refuse(TokenRequired)
	refusal.Key = key
	return refusal
}
