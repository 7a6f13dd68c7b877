package transport

import "slices"

// ForgetPulses makes the port speak only the protocols of 0.3.0.
func (p *Port) ForgetPulses() {
	p.tls.NextProtos = slices.DeleteFunc(p.tls.NextProtos, func(name string) bool { return name == protocolRaft })
}
