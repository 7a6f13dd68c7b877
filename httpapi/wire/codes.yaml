# The error codes, in order of status. `go generate ./httpapi` makes their constants in wire and fsm,
# and their lists in the OpenAPI description, the docs, the clients and the console.
#
# - status is that of HTTP, and exit is one of the numbers in exit.go.
# - rules are those of code.go. They tell clients whether to try again.
# - refusal says that the store decides it. The number is its place in fsm.RefusalCodes, so a new
#   one takes the next.
# - title has a few words.
# - text says what is wrong, what became of this copy of the request, and what to do over HTTP. Its
#   help page adds that an earlier copy may have taken effect.
# - advice says what to do on the command line, in at most 80 characters.
# - meaning is for docs/reference/errors.md, if the first sentence of the text won't do.
# - console says in the past tense why a request was refused. Sentences with facts of the decision
#   are in httpapi/console/static/pages/refusals/wording.js.

- code: invalid_request
  status: 400
  exit: 1
  rules: [NoSeal]
  title: Invalid request
  text: >-
    The request breaks a rule of the API. `field` names the part that is wrong. Nothing was changed.
    Correct that part: the same request will always get this response.
  advice: Correct that part of the command, and run it again.

- code: unauthenticated
  status: 401
  exit: 2
  rules: [NoSeal, EndsWait]
  refusal: 20
  title: Not authenticated
  text: >-
    The request has no credential, or one that is unknown, expired or revoked. Nothing was changed.
    Get the credential again, because it may have been renewed, and send the request with it. A
    watch can continue from its last revision.
  advice: Check that your credential is still valid, or ask an administrator for one.
  console: The credential was unknown, expired or revoked.

- code: forbidden
  status: 403
  exit: 2
  rules: [NoSeal, EndsWait]
  refusal: 21
  title: Forbidden
  text: >-
    The caller may not do this, or a web page of another site sent the request. Nothing was changed.
    `detail` names the missing right. Don't send the request again before an administrator has
    granted it. In a browser, use the pages that this node serves.
  advice: Ask an administrator to grant you the right with fencekv access grant.
  console: The sender did not have the right to do this.

- code: token_not_yours
  status: 403
  exit: 5
  rules: [PlainRefusal]
  refusal: 22
  title: Token not yours
  text: >-
    The lock of this token belongs to another principal. This copy of the request changed nothing.
    Acquire the lock yourself, or ask its holder to name you as a delegate.
  advice: Take the lock yourself, or ask its holder to name you with --delegate.

- code: key_not_found
  status: 404
  exit: 3
  rules: [Recorded]
  refusal: 11
  title: Key not found
  text: >-
    The key does not exist, or was deleted. Nothing was changed. Check the spelling. GET with ?meta
    shows the history of a deleted key.
  advice: Check the spelling with fencekv list. For a deleted key, see fencekv history.
  console: The key did not exist.

- code: lock_not_found
  status: 404
  exit: 3
  rules: [PlainRefusal]
  refusal: 14
  title: Lock not found
  text: >-
    No lock covers this resource, and none did recently. Check the spelling: the lock of a prefix
    ends in a slash, the lock of a key does not.
  advice: Check the name with fencekv locks list. The lock of a prefix ends in a slash.
  console: No lock covered the resource.

- code: member_not_found
  status: 404
  exit: 3
  rules: [PlainRefusal]
  title: Member not found
  text: >-
    The cluster has no member with this name. Nothing was changed. GET /v1/cluster lists the
    members.
  advice: Check the name with fencekv members list.

- code: request_not_found
  status: 404
  exit: 3
  rules: [PlainRefusal]
  title: Request not found
  text: >-
    There is no record of this request ID in this scope. The request never took effect, or its
    record was dropped, or it is still on its way. To make sure that it never takes effect, seal it
    with POST /v1/seal.
  advice: To make sure that it never takes effect, use fencekv request seal.

- code: route_not_found
  status: 404
  exit: 1
  rules: [TryElsewhere]
  title: No such route
  text: >-
    This version of the server has nothing at this path. Nothing was changed. Check the path and the
    server's version.
  advice: Check --addr, and compare fencekv version with the build in fencekv status.

- code: method_not_allowed
  status: 405
  exit: 1
  rules: [NoSeal]
  title: Method not allowed
  text: >-
    The path exists, but does not support this method. Nothing was changed. The Allow header lists
    those that it supports.
  advice: Check --addr, and compare fencekv version with the build in fencekv status.

- code: cluster_conflict
  status: 409
  exit: 2
  rules: [PlainRefusal]
  title: Cluster conflict
  text: >-
    The cluster cannot make this change now: a name or address is taken, another change is in
    progress, a member runs an older build, or too few voters would be left. Nothing was changed.
    `detail` says which. Look at GET /v1/cluster and try again.
  advice: Check the members with fencekv status, then try again.
  meaning: >-
    The cluster cannot make this change now: a name or address is taken, another change is in
    progress, a member does not respond or runs an older build, or too few voters would be left.

# This has status 409, because it depends on the state of the store, and the same request may
# succeed later. A body that is always refused is too_large, with status 413.
- code: limit_exceeded
  status: 409
  exit: 2
  rules: [PlainRefusal]
  refusal: 12
  title: Limit exceeded
  text: >-
    The store is at a limit. `limit` names it, and `bound` is its value. Nothing was changed. Ask
    for less, wait until there is space, or have an administrator raise the limit.
  advice: Ask for less, free some space, or have an administrator raise the limit.

- code: not_holder
  status: 409
  exit: 5
  rules: [Conclusive]
  refusal: 16
  title: Not the holder
  text: >-
    The lease has ended, or never belonged to this caller. `holder` says who holds the lock now.
    This copy of the request changed nothing. Stop the work done under the lease, and acquire the
    lock again with a new request ID.
  advice: Stop the work done under this lease, and take the lock again.
  meaning: The lease has expired, or never belonged to this caller.
  console: The lease had ended, or belonged to somebody else.

- code: request_sealed
  status: 409
  exit: 2
  rules: [Recorded]
  refusal: 6
  title: Request sealed
  text: >-
    Somebody sealed this request ID, so this copy of the request changed nothing, and no later copy
    will. If you still want the change, send it with a new request ID.
  advice: If you still want the change, run the command without --request-id.
  meaning: Somebody sealed this request ID, so it never takes effect.
  console: Somebody had sealed the request ID.

- code: restore_conflict
  status: 409
  exit: 2
  rules: [PlainRefusal]
  refusal: 17
  title: Restore conflict
  text: >-
    Another restore is in progress, or finished before this one. This one changed nothing. Look at
    the epoch in GET /v1/status, and start again.
  advice: Wait for the other restore, then check the result with fencekv decisions.

- code: sequence_gap
  status: 409
  exit: 4
  rules: [PlainRefusal]
  refusal: 8
  title: Sequence gap
  text: >-
    The sequence number skips at least one. `expectedSequence` would be next. Nothing was changed.
    Send the missing writes first.
  advice: Send the missing writes first.
  console: The write skipped a sequence number.

- code: sequence_passed
  status: 409
  exit: 4
  rules: [PlainRefusal]
  refusal: 9
  title: Sequence passed
  text: >-
    A later sequence number of this token was applied already. This write may have been applied
    before it. This copy of it changed nothing. Read the key to see its value.
  advice: Read the key with fencekv get, and continue with the expected number.
  console: A later sequence number was applied already.

- code: stale_owner
  status: 409
  exit: 5
  rules: [Conclusive]
  refusal: 1
  title: Stale owner
  text: >-
    Somebody else got the lock after the caller, and the caller's token is too old now. `enforcedBy`
    says who and when. This copy of the write was refused. Stop the old work. Acquire the lock
    again, and read before writing.
  advice: Stop, take the lock again, and read first.
  meaning: Somebody else got the lock after the caller. With the field `applied`, the write was stored before that.

- code: token_retired
  status: 409
  exit: 5
  rules: [PlainRefusal]
  refusal: 4
  title: Token retired
  text: >-
    The lock of this token was released, or its lease expired with a key or more than a day ago.
    This copy of the request changed nothing. Acquire the lock again.
  advice: Take the lock again, and write with the new token.
  meaning: >-
    The lock of this token was released, or its lease expired more than a day ago. A lease with a
    key retires its token on expiry.

- code: lock_changed
  status: 409
  exit: 6
  rules: [PlainRefusal]
  refusal: 15
  title: Lock changed hands
  text: >-
    The revoke named a token that is not the newest one of the lock. Nothing was revoked. Look at
    who holds the lock now, and decide again.
  advice: Run the command again to see who holds it now.
  console: The revoke named a token that was not the newest one.

- code: compacted
  status: 410
  exit: 3
  rules: [PlainRefusal]
  title: No longer kept
  text: >-
    The store no longer has what you asked for. For a key, GET with ?meta lists the revisions that
    are kept. For a watch, list the keys again and watch from the `storeRevision` of the list.
  advice: See what is kept with fencekv history, or start again from the current state.

- code: removed_from_cluster
  status: 410
  exit: 2
  rules: [TryElsewhere, Undecided]
  title: Removed from the cluster
  text: >-
    This node was removed from its cluster. Nothing was changed. Use another node, and take this one
    out of your list of addresses.
  advice: Name another node with --addr, and take this one off your list.

- code: request_expired
  status: 410
  exit: 2
  rules: [PlainRefusal]
  refusal: 7
  title: Request expired
  text: >-
    The request was first sent so long ago that its record may have been dropped. It may have taken
    effect then, and was not applied now. Read the current state. If you still want the change, send
    it with a new request ID.
  advice: Read the current state. If the change is missing, repeat without --request-id.
  console: The request was first sent too long ago.

- code: revision_mismatch
  status: 412
  exit: 4
  rules: [Recorded]
  refusal: 10
  title: Revision mismatch
  text: >-
    The key is not in the state that the request expects. `currentRevision` is its revision, or 0 if
    it does not exist. Nothing was changed. Read the key again, decide again, and send the new
    attempt with a new request ID.
  advice: Read the key again with fencekv get, and decide if you still want the change.

- code: too_large
  status: 413
  exit: 1
  rules: [NoSeal]
  title: Too large
  text: >-
    The body is longer than `bound` bytes. Nothing was stored. Store large data elsewhere and write
    a pointer to it here, or have an administrator raise the limit.
  advice: Store large data elsewhere, or have an administrator raise the limit.

- code: unsupported_media
  status: 415
  exit: 1
  rules: [NoSeal]
  title: Unsupported media
  text: >-
    This route does not accept a body of this type or encoding. Nothing was changed. Send it without
    Content-Encoding. Routes that take JSON need Content-Type: application/json.
  advice: Check the content type, and whether a proxy changes the request.

- code: wrong_host
  status: 421
  exit: 2
  rules: [TryElsewhere]
  title: Wrong host
  text: >-
    The Host header is not an address of this cluster. Nothing was changed. Use the address that the
    node advertises, or start the node with this name in --allow-hosts.
  advice: Use the address that the node advertises, or add this name to its --allow-hosts.
  meaning: The Host header is not an address of this cluster. See `--allow-hosts`.

- code: image_damaged
  status: 422
  exit: 1
  rules: [PlainRefusal]
  refusal: 18
  title: Backup damaged
  text: >-
    The file is not a backup, or it was changed after it was written. Nothing was changed. Check it
    with fencekv verify, and use another copy.
  advice: Use another copy, and check it with fencekv verify.

- code: image_newer
  status: 422
  exit: 1
  rules: [PlainRefusal]
  title: Backup of a newer build
  text: >-
    A newer build of fencekv wrote this backup. Nothing was changed. Upgrade every node, run fencekv
    upgrade finalize, then restore.
  advice: Upgrade every node, run fencekv upgrade finalize, then restore.

- code: request_mismatch
  status: 422
  exit: 1
  rules: [Recorded]
  refusal: 5
  title: Request mismatch
  text: >-
    This request ID was already used for a different operation. Nothing was changed. Use a new
    request ID for each operation.
  advice: Use a new --request-id for each change, or leave the flag out.
  console: The request ID was already used for a different operation.

- code: schema_invalid
  status: 422
  exit: 1
  rules: [PlainRefusal]
  title: Invalid schema
  text: >-
    A value under _schema/ is not a usable JSON Schema: it is malformed, refers to another document,
    or takes too long to check. Nothing was changed. `detail` says what is wrong. If the value of
    another key was refused, correct or delete the schema.
  advice: Correct the schema, or delete it.
  meaning: >-
    A [schema](../configure/schemas.md) is malformed, refers to another document, or takes too long to check.

- code: schema_violation
  status: 422
  exit: 1
  rules: [PlainRefusal]
  title: Schema violation
  text: >-
    The value does not match the JSON Schema of its key, or the write would leave a tree that does
    not match its schema. `violations` says where, and which rule. Nothing was changed. Correct the
    value or the schema.
  advice: Correct the value, or change the schema.
  meaning: The value does not match the JSON Schema of its key or tree.

- code: token_not_issued
  status: 422
  exit: 5
  rules: [PlainRefusal]
  refusal: 3
  title: Token not issued
  text: >-
    The lock of this token does not cover the key, or ended long ago. This copy of the request
    changed nothing. Lock the key, or a prefix of it that ends in a slash. Or write without a token.
  advice: Lock the key or a prefix of it, and write with the token of that lock.
  meaning: The lock of this token does not cover the key, or the store has forgotten the lock.

- code: lock_held
  status: 423
  exit: 6
  rules: [EndsWait]
  refusal: 13
  title: Lock held
  text: >-
    Somebody holds this lock or one that overlaps it, or is waiting for it. `holder` says who, and
    `remainingMs` for how long at most. No lock was granted. Try again later, or wait longer with
    waitMs.
  advice: Wait longer with --wait. If the holder is stuck, use fencekv locks revoke.

- code: provider_unavailable
  status: 424
  exit: 2
  rules: [NoSeal]
  title: The provider is unavailable
  text: >-
    The node can't reach the provider of sign-on, or the provider doesn't accept the node. Nobody was
    signed in. Running sessions and secrets still work. `fencekv doctor` and the node's log say why.
  advice: Try again later. An administrator can see the cause with fencekv doctor.

- code: token_required
  status: 428
  exit: 5
  rules: [PlainRefusal]
  refusal: 2
  title: Token required
  text: >-
    A lock covers this key, so a write needs the token of that lock. Nothing was changed. Acquire
    the lock, and send its token in Fence-Token.
  advice: Take the lock with fencekv acquire, and give its token with --fence-token.
  console: The key is fenced, and the write had no token.

- code: too_many_requests
  status: 429
  exit: 2
  rules: [TryLater, Undecided]
  title: Too many requests
  text: The caller sends faster than it may. Nothing was changed. Wait as long as Retry-After says.
  advice: Wait a moment and try again, or have an administrator raise your limit.
  meaning: The caller has exceeded a rate or concurrency limit.

- code: internal
  status: 500
  exit: 2
  rules: [TryElsewhere]
  title: Internal error
  text: >-
    The node failed, and wrote the reason to its log. `outcome` says whether the change may have
    happened.
  advice: Read the log of the node, and run fencekv doctor.

- code: no_leader
  status: 503
  exit: 2
  rules: [TryLater, Undecided, Electing]
  title: No leader
  text: >-
    The cluster has no leader that this node can reach. Nothing was changed. Send the request again,
    with the same request ID, to any node. If that does not help, check whether a majority of the
    members is running.
  advice: Try again in a few seconds. If it lasts, fencekv doctor shows who is missing.

- code: not_ready
  status: 503
  exit: 2
  rules: [TryLater, Undecided]
  title: Not ready
  text: >-
    The node is starting or stopping, or has not caught up. Nothing was changed. Send the request
    again shortly, or to another node.
  advice: Try again in a few seconds, or name another node with --addr.

- code: overloaded
  status: 503
  exit: 2
  rules: [TryLater, Undecided]
  title: Overloaded
  text: >-
    The node already has as much work as it can accept. Nothing was changed. Send the request again
    after Retry-After.
  advice: Try again in a few seconds. If it lasts, run fencekv doctor.
  meaning: The node can accept no more work.

- code: schema_changed
  status: 503
  exit: 2
  rules: [TryLater, Undecided]
  refusal: 19
  title: Schema changed
  text: >-
    The schema of the key changed several times while the value was compared with it. Nothing was
    changed. Send the request again.
  advice: Run the command again.
  meaning: The schema of the key changed several times while the value was being validated.
  console: The schema changed while the value was checked.

- code: slow_reader
  status: 503
  exit: 2
  rules: [TryLater, Undecided]
  title: Slow reader
  text: >-
    The watch ended because its reader was slower than the changes. Nothing is lost. Watch again
    from the last revision you received, and read faster or watch less.
  advice: Watch again from the last revision you got, and read faster or watch less.
  meaning: The watch was closed because its reader was slower than the changes.

- code: outcome_unknown
  status: 504
  exit: 7
  rules: [TryLater]
  title: Outcome unknown
  text: >-
    The request reached the cluster, but no response came back. It may have taken effect, or still
    may. Send it again with the same request ID: it takes effect at most once, and the response will
    be certain. Before you do anything that must not happen twice, seal it with POST /v1/seal.
  advice: Repeat the command with the same --request-id. It takes effect at most once.

- code: storage_low
  status: 507
  exit: 2
  rules: [PlainRefusal]
  title: Storage low
  text: >-
    Too many voters have almost no free disk space, so the cluster refuses writes that let the store
    grow. Nothing was changed. Free some space. Reads, deletes, renewals and releases still work.
  advice: Free disk space on the nodes. Reads, deletes, renewals and releases still work.
  meaning: Most voters have almost no free disk space.
