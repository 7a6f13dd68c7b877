// Package contract runs cases.txt against every client. That file has the rules for retries, pauses and
// outcomes, and describes its own format. No case uses a socket or waits for real time.
//
// The test plays the network and judges the client. So a client needs only an adapter, which gives it a
// fake transport and a fake clock, and leaves its call loop as it is. See adapter.py and adapter.js. The
// test and the adapter take turns to write one line of JSON to the adapter's stdin and stdout.
//
// The test begins with a call, always of the key "k" and with the default timeout:
//
//	{"call":"put", "endpoints":[…], "idleMs":0, "requestId":"", "waitMs":0, "graceMs":600, "watches":0}
//
// With endpoints, it also has a "seed" for the client's jitter. A failure prints the command that repeats it.
// The call is get, put, txn, lock (with a TTL of one hour), stale, watch, hold (see cases.txt) or resend,
// which repeats the last put after an unknown outcome. Endpoints ask for a new client. The adapter begins
// the watches of "idle", advances its clock by idleMs, and makes the call.
// Each of its lines has the time of that clock in "atMs":
//
//	adapter                                       test
//	{"connect":URL}                               {} or {"fault":"down"} or {"fault":"untrusted"}
//	{"method", "url", "headers", "body"}          {"afterMs", "status", "headers", "body", "fault"}
//	{"outcome", "code", "requestId", "message"}   the next call, or the end of the input
//
// Each request needs a new connection. Its response comes after afterMs, unless the client gives up
// before. With the fault "cut" the connection breaks instead, and with "half" it breaks after the body,
// which is incomplete. The outcome is applied, not_applied, unknown or lost. The code is that of a refusal,
// and the request ID that of an unknown outcome.
//
// The cases in load_test.go count tries and connections during faults. Their calls have the default TTL, last
// for "forMs", and then end in an orderly way: follow (the layer "k/", with its report), register, and keep (a lock).
// In reports_test.go the configuration changes meanwhile.
// The Go client also runs them over links. Package network has the faults that need real connections.
//
// The cases in health_test.go make the call health. It is like follow, but the program refuses a document with
// the key "bad", and has a health check. "withinMs" is the time for the first pass, or 0 for the default. Unless
// "stoppingMs" is 0, the program says after that part of "forMs" that its shutdown begins. The check asks the test:
//
//	{"check":true}                                {"afterMs", "fault", "body"}
//
// It returns after afterMs, even if it is canceled. With a fault it fails, and the body is its message.
package contract
