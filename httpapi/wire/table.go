package wire

// codes says what each code means. The text says what is wrong, what became of the request, and
// what to do over HTTP. The advice after it is for the command line.
//
// limit_exceeded has status 409, because it depends on the state of the store, and the same
// request may succeed later. A body that is always refused is too_large, with status 413.
var codes = []CodeInfo{
	{
		CodeInvalidRequest, 400, ExitUsage, NoSeal, "Invalid request",
		"The request breaks a rule of the API. `field` names the part that is wrong. Nothing was changed. Correct that part: the same request will always get this response.",
		"Correct that part of the command, and run it again.",
	},
	{
		CodeUnauthenticated, 401, ExitServer, NoSeal | EndsWait, "Not authenticated",
		"The request has no credential, or one that is unknown, expired or revoked. Nothing was changed. Get the credential again, because it may have been renewed, and send the request with it. A watch can continue from its last revision.",
		"Check that your credential is still valid, or ask an administrator for one.",
	},
	{
		CodeForbidden, 403, ExitServer, NoSeal | EndsWait, "Forbidden",
		"The caller may not do this, or a web page of another site sent the request. Nothing was changed. `detail` names the missing right. Don't send the request again before an administrator has granted it. In a browser, use the pages that this node serves.",
		"Ask an administrator to grant you the right with fencekv access grant.",
	},
	{
		CodeTokenNotYours, 403, ExitStaleOwner, PlainRefusal, "Token not yours",
		"The lock of this token belongs to another principal. Nothing was changed. Acquire the lock yourself, or ask its holder to name you as a delegate.",
		"Take the lock yourself, or ask its holder to name you with --delegate.",
	},
	{
		CodeKeyNotFound, 404, ExitNotFound, Recorded, "Key not found",
		"The key does not exist, or was deleted. Nothing was changed. Check the spelling. GET with ?meta shows the history of a deleted key.",
		"Check the spelling with fencekv list. For a deleted key, see fencekv history.",
	},
	{
		CodeLockNotFound, 404, ExitNotFound, PlainRefusal, "Lock not found",
		"No lock covers this resource, and none did recently. Check the spelling: the lock of a prefix ends in a slash, the lock of a key does not.",
		"Check the name with fencekv locks list. The lock of a prefix ends in a slash.",
	},
	{
		CodeMemberNotFound, 404, ExitNotFound, PlainRefusal, "Member not found",
		"The cluster has no member with this name. Nothing was changed. GET /v1/cluster lists the members.",
		"Check the name with fencekv members list.",
	},
	{
		CodeRequestNotFound, 404, ExitNotFound, PlainRefusal, "Request not found",
		"There is no record of this request ID in this scope. The request never took effect, or its record was dropped, or it is still on its way. To make sure that it never takes effect, seal it with POST /v1/seal.",
		"To make sure that it never takes effect, use fencekv request seal.",
	},
	{
		CodeRouteNotFound, 404, ExitUsage, TryElsewhere, "No such route",
		"This version of the server has nothing at this path. Nothing was changed. Check the path and the server's version.",
		"Check --addr, and compare fencekv version with the build in fencekv status.",
	},
	{
		CodeMethodNotAllowed, 405, ExitUsage, NoSeal, "Method not allowed",
		"The path exists, but does not support this method. Nothing was changed. The Allow header lists those that it supports.",
		"Check --addr, and compare fencekv version with the build in fencekv status.",
	},
	{
		CodeClusterConflict, 409, ExitServer, PlainRefusal, "Cluster conflict",
		"The cluster cannot make this change now: a name or address is taken, another change is in progress, a member runs an older build, or too few voters would be left. Nothing was changed. `detail` says which. Look at GET /v1/cluster and try again.",
		"Check the members with fencekv status, then try again.",
	},
	{
		CodeLimitExceeded, 409, ExitServer, PlainRefusal, "Limit exceeded",
		"The store is at a limit. `limit` names it, and `bound` is its value. Nothing was changed. Ask for less, wait until there is space, or have an administrator raise the limit.",
		"Ask for less, free some space, or have an administrator raise the limit.",
	},
	{
		CodeNotHolder, 409, ExitStaleOwner, Conclusive, "Not the holder",
		"The lease has ended, or never belonged to this caller. `holder` says who holds the lock now. Nothing was changed. Stop the work done under the lease, and acquire the lock again with a new request ID.",
		"Stop the work done under this lease, and take the lock again.",
	},
	{
		CodeRequestSealed, 409, ExitServer, Recorded, "Request sealed",
		"Somebody sealed this request ID, so this copy of the request changed nothing, and no later copy will. If you still want the change, send it with a new request ID.",
		"If you still want the change, run the command without --request-id.",
	},
	{
		CodeRestoreConflict, 409, ExitServer, PlainRefusal, "Restore conflict",
		"Another restore is in progress, or finished before this one. This one changed nothing. Look at the epoch in GET /v1/status, and start again.",
		"Wait for the other restore, then check the result with fencekv decisions.",
	},
	{
		CodeSequenceGap, 409, ExitRevisionMismatch, PlainRefusal, "Sequence gap",
		"The sequence number skips at least one. `expectedSequence` would be next. Nothing was changed. Send the missing writes first.",
		"Send the missing writes first.",
	},
	{
		CodeSequencePassed, 409, ExitRevisionMismatch, PlainRefusal, "Sequence passed",
		"A later sequence number of this token was applied already. This write may have been applied before it. This copy of it changed nothing. Read the key to see its value.",
		"Read the key with fencekv get, and continue with the expected number.",
	},
	{
		CodeStaleOwner, 409, ExitStaleOwner, Conclusive, "Stale owner",
		"Somebody else got the lock after the caller, and the caller's token is too old now. `enforcedBy` says who and when. The write was refused. Stop the old work. Acquire the lock again, and read before writing.",
		"Stop, take the lock again, and read first.",
	},
	{
		CodeTokenRetired, 409, ExitStaleOwner, PlainRefusal, "Token retired",
		"The lock of this token was released, or its lease expired with a key or more than a day ago. Nothing was changed. Acquire the lock again.",
		"Take the lock again, and write with the new token.",
	},
	{
		CodeLockChanged, 409, ExitLockHeld, PlainRefusal, "Lock changed hands",
		"The revoke named a token that is not the newest one of the lock. Nothing was revoked. Look at who holds the lock now, and decide again.",
		"Run the command again to see who holds it now.",
	},
	{
		CodeCompacted, 410, ExitNotFound, PlainRefusal, "No longer kept",
		"The store no longer has what you asked for. For a key, GET with ?meta lists the revisions that are kept. For a watch, list the keys again and watch from the `storeRevision` of the list.",
		"See what is kept with fencekv history, or start again from the current state.",
	},
	{
		CodeRemovedFromCluster, 410, ExitServer, TryElsewhere | Undecided, "Removed from the cluster",
		"This node was removed from its cluster. Nothing was changed. Use another node, and take this one out of your list of addresses.",
		"Name another node with --addr, and take this one off your list.",
	},
	{
		CodeRequestExpired, 410, ExitServer, PlainRefusal, "Request expired",
		"The request was first sent so long ago that its record may have been dropped. It may have taken effect then, and was not applied now. Read the current state. If you still want the change, send it with a new request ID.",
		"Read the current state. If the change is missing, repeat without --request-id.",
	},
	{
		CodeRevisionMismatch, 412, ExitRevisionMismatch, Recorded, "Revision mismatch",
		"The key is not in the state that the request expects. `currentRevision` is its revision, or 0 if it does not exist. Nothing was changed. Read the key again, decide again, and send the new attempt with a new request ID.",
		"Read the key again with fencekv get, and decide if you still want the change.",
	},
	{
		CodeTooLarge, 413, ExitUsage, NoSeal, "Too large",
		"The body is longer than `bound` bytes. Nothing was stored. Store large data elsewhere and write a pointer to it here, or have an administrator raise the limit.",
		"Store large data elsewhere, or have an administrator raise the limit.",
	},
	{
		CodeUnsupportedMedia, 415, ExitUsage, NoSeal, "Unsupported media",
		"This route does not accept a body of this type or encoding. Nothing was changed. Send it without Content-Encoding. Routes that take JSON need Content-Type: application/json.",
		"Check the content type, and whether a proxy changes the request.",
	},
	{
		CodeWrongHost, 421, ExitServer, TryElsewhere, "Wrong host",
		"The Host header is not an address of this cluster. Nothing was changed. Use the address that the node advertises, or start the node with this name in --allow-hosts.",
		"Use the address that the node advertises, or add this name to its --allow-hosts.",
	},
	{
		CodeImageDamaged, 422, ExitUsage, PlainRefusal, "Backup damaged",
		"The file is not a backup, or it was changed after it was written. Nothing was changed. Check it with fencekv verify, and use another copy.",
		"Use another copy, and check it with fencekv verify.",
	},
	{
		CodeImageNewer, 422, ExitUsage, PlainRefusal, "Backup of a newer build",
		"A newer build of fencekv wrote this backup. Nothing was changed. Upgrade every node, run fencekv upgrade finalize, then restore.",
		"Upgrade every node, run fencekv upgrade finalize, then restore.",
	},
	{
		CodeRequestMismatch, 422, ExitUsage, Recorded, "Request mismatch",
		"This request ID was already used for a different operation. Nothing was changed. Use a new request ID for each operation.",
		"Use a new --request-id for each change, or leave the flag out.",
	},
	{
		CodeSchemaInvalid, 422, ExitUsage, PlainRefusal, "Invalid schema",
		"A value under _schema/ is not a usable JSON Schema: it is malformed, refers to another document, or takes too long to check. Nothing was changed. `detail` says what is wrong. If the value of another key was refused, correct or delete the schema.",
		"Correct the schema, or delete it.",
	},
	{
		CodeSchemaViolation, 422, ExitUsage, PlainRefusal, "Schema violation",
		"The value does not match the JSON Schema of its key, or the write would leave a tree that does not match its schema. `violations` says where, and which rule. Nothing was changed. Correct the value or the schema.",
		"Correct the value, or change the schema.",
	},
	{
		CodeTokenNotIssued, 422, ExitStaleOwner, PlainRefusal, "Token not issued",
		"The lock of this token does not cover the key, or ended long ago. Nothing was changed. Lock the key, or a prefix of it that ends in a slash. Or write without a token.",
		"Lock the key or a prefix of it, and write with the token of that lock.",
	},
	{
		CodeLockHeld, 423, ExitLockHeld, EndsWait, "Lock held",
		"Somebody holds this lock or one that overlaps it, or is waiting for it. `holder` says who, and `remainingMs` for how long at most. No lock was granted. Try again later, or wait longer with waitMs.",
		"Wait longer with --wait. If the holder is stuck, use fencekv locks revoke.",
	},
	{
		CodeTokenRequired, 428, ExitStaleOwner, PlainRefusal, "Token required",
		"A lock covers this key, so a write needs the token of that lock. Nothing was changed. Acquire the lock, and send its token in Fence-Token.",
		"Take the lock with fencekv acquire, and give its token with --fence-token.",
	},
	{
		CodeTooManyRequests, 429, ExitServer, TryLater | Undecided, "Too many requests",
		"The caller sends faster than it may. Nothing was changed. Wait as long as Retry-After says.",
		"Wait a moment and try again, or have an administrator raise your limit.",
	},
	{
		CodeInternal, 500, ExitServer, TryElsewhere, "Internal error",
		"The node failed, and wrote the reason to its log. `outcome` says whether the change may have happened.",
		"Read the log of the node, and run fencekv doctor.",
	},
	{
		CodeNoLeader, 503, ExitServer, TryLater | Undecided | Electing, "No leader",
		"The cluster has no leader that this node can reach. Nothing was changed. Send the request again, with the same request ID, to any node. If that does not help, check whether a majority of the members is running.",
		"Try again in a few seconds. If it lasts, fencekv doctor shows who is missing.",
	},
	{
		CodeNotReady, 503, ExitServer, TryLater | Undecided, "Not ready",
		"The node is starting or stopping, or has not caught up. Nothing was changed. Send the request again shortly, or to another node.",
		"Try again in a few seconds, or name another node with --addr.",
	},
	{
		CodeOverloaded, 503, ExitServer, TryLater | Undecided, "Overloaded",
		"The node already has as much work as it can accept. Nothing was changed. Send the request again after Retry-After.",
		"Try again in a few seconds. If it lasts, run fencekv doctor.",
	},
	{
		CodeSchemaChanged, 503, ExitServer, TryLater | Undecided, "Schema changed",
		"The schema of the key changed several times while the value was compared with it. Nothing was changed. Send the request again.",
		"Run the command again.",
	},
	{
		CodeSlowReader, 503, ExitServer, TryLater | Undecided, "Slow reader",
		"The watch ended because its reader was slower than the changes. Nothing is lost. Watch again from the last revision you received, and read faster or watch less.",
		"Watch again from the last revision you got, and read faster or watch less.",
	},
	{
		CodeOutcomeUnknown, 504, ExitUnknown, TryLater, "Outcome unknown",
		"The request reached the cluster, but no response came back. It may have taken effect, or still may. Send it again with the same request ID: it takes effect at most once, and the response will be certain. Before you do anything that must not happen twice, seal it with POST /v1/seal.",
		"Repeat the command with the same --request-id. It takes effect at most once.",
	},
	{
		CodeStorageLow, 507, ExitServer, PlainRefusal, "Storage low",
		"Too many voters have almost no free disk space, so the cluster refuses writes that let the store grow. Nothing was changed. Free some space. Reads, deletes, renewals and releases still work.",
		"Free disk space on the nodes. Reads, deletes, renewals and releases still work.",
	},
}
