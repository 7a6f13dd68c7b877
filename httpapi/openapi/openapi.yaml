# examples/openapi/README.md says how to generate a client from this file. Generators can ignore its extensions:
#
# - x-codes lists an operation's error codes, apart from the shared ones in ReadProblem and
#   WriteProblem.
# - x-extensible-enum lists the values of a string in this version.
# - x-schema-with is the schema of the body with a query flag, such as meta.
# - x-event-schema is the schema of each event in a stream.
#
# The other extensions are for fencekv's own source, and may change in any release. From them and
# from the parameters, `go generate ./httpapi` makes the routes of a node. An operation has:
#
# - x-handler, the method that serves it, after its field of `groups` in httpapi/server.go.
# - x-needs, the function of httpapi/needs.go that checks the caller before the body is read.
# - x-rights, the text for docs/reference/routes.md, if x-needs doesn't name all the rights.
# - x-traits, from httpapi/internal/call/traits.go. Changes by administrators are Audited.
# - x-values, which is true if any of its responses can have the value of a key. Its handler must then
#   add each to `Call.Reads`, for `serve --audit-reads`.
#
# A path may have:
#
# - x-constant, its name in package wire.
# - x-link: true, if the Go client may use it over a link. Routes for operators may not.
# - x-scope, which it needs if it takes a request ID. It tells the Go client where to seal a request:
#   at the `argument` in the path, at the `parent` of that, or at the resource in the `body`. With
#   `none`, it can't.
# - x-one-segment: true, if its argument has no slashes.
# - x-methods, the operations whose methods OpenAPI doesn't know.
openapi: 3.1.0
info:
  title: fencekv
  version: '1'
  summary: A replicated key-value store that refuses the writes of workers that have lost their lock
  license: {name: Apache-2.0, identifier: Apache-2.0}
  description: |
    Acquire a lock, and send its token as `Fence-Token` with each write. If somebody else gets the
    lock after you, your writes are refused with `stale_owner`.

    - Every node takes every request.
    - Keys contain slashes. `/v1/kv/app/report` and `/v1/kv/app%2Freport` are the same key.
    - Give each write an `Idempotency-Key`. If no response comes, send it again with the same one.
      If that is refused with the field `applied`, the write was stored before.
    - Errors have the schema `Problem`. Programs should look at its `code`, `outcome` and `applied`.
      Only a 429 from a node that is flooded over HTTP/2 can come without a body.
    - Nodes refuse parameters and fields that they don't know. Clients must ignore fields that they
      don't know, because later versions add some.
    - Tokens and revisions have up to 15 digits, so they need 64 bits.
    - A boolean parameter without a value, as in `?dry-run`, is true.
    - In a request, a field that is `null` counts as missing. A condition must not be `null`.
    - `HEAD` is handled like `GET`, without the body.
servers:
  - {url: 'http://localhost:8700', description: The first node of `fencekv dev`}
security:
  - secret: []
  - {} # with a client certificate, or while access control is off
tags:
  - {name: keys, description: 'Values, transactions and watches'}
  - {name: locks, description: Leases and their fencing tokens}
  - {name: evidence, description: What became of requests}
  - name: terraform
    description: |
      States of OpenTofu and Terraform. Their path also has the methods `LOCK` and `UNLOCK`, which
      OpenAPI can't describe.

      `LOCK` takes the lock for the lock document in the body, such as `{"ID":"1f3a","Who":"me"}`.

      - If the lock is held, the response is 423 with the holder's document. If yours has a
        `Version`, as the tools' do, a warning for people follows the `ID` on new lines.
      - A second `LOCK` with the same ID changes nothing. An ID whose lock has ended gets 409.
      - Other routes show a lock without expiry as a lease of a hundred years.

      `UNLOCK` releases the lock if its principal sends its `ID` and `Who`.

      - With only the `ID` or from another principal, it revokes the lock and needs the right `admin`.
      - An empty body gets 428. With `?require-id=false`, it revokes whichever lock is held.
      - If the lock has already ended, the response is 200 and nothing changes.
      - An unknown `ID` without `Who` gets 409 while the state is locked.

      Requests for a state take several steps, so `/v1/requests` and `/v1/seal` don't apply to them.
      Look at the history instead. Their 429 and 503 have no `Retry-After`, which would replace the
      tools' longer pauses.
  - {name: backups, description: The whole store as a file}
  - {name: access, description: Who may do what}
  - {name: cluster, description: Members and their health}
  - {name: pages, description: Documents and the console}
  - {name: internal, description: For nodes and the Go client}

paths:
  /v1/kv:
    x-constant: RouteKV
    x-link: true
    get:
      operationId: listKeys
      tags: [keys]
      summary: List keys in order
      x-handler: keys.ListKeys
      x-needs: onPrefix(read)
      x-traits: [Ordinary]
      x-values: true
      description: >-
        Needs the right `read` on all keys with the prefix. Get all pages from the same node. The
        records of canaries are left out, unless the prefix contains `canary@records/`.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/After'
        - name: contains
          in: query
          description: >-
            Only keys that contain this text, in upper or lower case. A page passes over at most
            10,000 others.
          schema: {type: string}
        - name: mentions
          in: query
          description: >-
            List the kept versions whose value contains this text, also of deleted keys. All
            versions of a key are on one page, even above `limit`. `revision` then works only for
            the next page of a list.
          schema: {type: string}
        - name: shallow
          in: query
          description: Only the first key of each folder, which ends at the next slash after `prefix`.
          allowEmptyValue: true
          schema: {type: boolean}
        - name: values
          in: query
          description: Include the values.
          allowEmptyValue: true
          schema: {type: boolean}
        - name: revision
          in: query
          description: "`storeRevision` of the first page, so that all pages show the same state."
          schema: {type: integer, format: int64}
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of keys. It can be empty and still have a `next`.
          headers: &readHeaders
            Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
            Fence-Age-Ms: {$ref: '#/components/headers/Fence-Age-Ms'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/List'}
            application/vnd.fencekv.tree: &compactTree
              schema:
                type: string
                format: binary
                description: The compact form that the Go client asks for with `Accept`.
            application/vnd.fencekv.tree2: *compactTree
            application/vnd.fencekv.list: *compactTree
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [compacted]

  /v1/kv/{key}:
    x-link: true
    x-scope: argument
    get:
      operationId: getKey
      tags: [keys]
      summary: Read a value or its history
      x-handler: keys.GetKey
      x-needs: onKey(read)
      x-traits: [Ordinary]
      x-values: true
      description: Needs the right `read`.
      parameters:
        - $ref: '#/components/parameters/Key'
        - name: meta
          in: query
          description: Return an `Entry` in JSON instead of the value.
          allowEmptyValue: true
          schema: {type: boolean}
        - name: revision
          in: query
          description: >-
            Return the value that the key had at this revision of the store, or `compacted` if it is
            gone.
          schema: {type: integer, format: int64}
        - name: version
          in: query
          description: Return this version of the key.
          schema: {type: integer, format: int64}
        - name: wait
          in: query
          description: >-
            With `If-None-Match`, wait this long for a change, such as `30s`. At most `10m`. Without
            it, the 304 comes at once. A node that is out of date ends the wait with 503, as it ends
            a watch, unless the read is stale.
          schema: {type: string}
        - name: If-None-Match
          in: header
          description: The `ETag` that you have, with its quotes, a list of them, or `*`. They may be weak.
          schema: {type: string}
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: >-
            The value, with its stored content type. With `meta`, decode the bytes as an `Entry`.
          headers: &keyHeaders
            ETag: {$ref: '#/components/headers/ETag'}
            Last-Modified: {$ref: '#/components/headers/Last-Modified'}
            Fence-Version: {$ref: '#/components/headers/Fence-Version'}
            Fence-Token: {$ref: '#/components/headers/Fence-Token'}
            Fence-Max-Token: {$ref: '#/components/headers/Fence-Max-Token'}
            Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
            Fence-Age-Ms: {$ref: '#/components/headers/Fence-Age-Ms'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            '*/*':
              schema: {type: string, format: binary}
              x-schema-with:
                meta: {$ref: '#/components/schemas/Entry'}
        '304':
          description: The key has not changed.
          headers: *keyHeaders
        # With `default`, oapi-codegen would decode a stored JSON value as a problem.
        4XX: {$ref: '#/components/responses/ReadProblem'}
        5XX: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [key_not_found, compacted]
    put:
      operationId: putKey
      tags: [keys]
      summary: Write a value
      x-handler: keys.PutKey
      x-needs: onKey(write)
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Stores the body and its `Content-Type`, with two exceptions.
        `application/x-www-form-urlencoded` counts as no content type. And a number, boolean, date
        or list keeps its type and its old content type if the new text fits, and the request has no
        content type, `application/octet-stream`, or `text/plain` with a charset. That holds if a
        file or a transaction's `kind` gave the key its type, and for a number or boolean that has no
        content type. If the key has a schema, that decides which types it can have. Needs the right
        `write`.
      parameters:
        - $ref: '#/components/parameters/Key'
        - $ref: '#/components/parameters/FenceToken'
        - $ref: '#/components/parameters/FenceSequence'
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatch'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/ChangeNow'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        '200':
          description: The value was replaced.
          headers: &writeHeaders
            Fence-Proxied: {$ref: '#/components/headers/Fence-Proxied'}
            Fence-Outcome: {$ref: '#/components/headers/Fence-Outcome'}
            Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
            Fence-Version: {$ref: '#/components/headers/Fence-Version'}
            Fence-Token: {$ref: '#/components/headers/Fence-Token'}
            Fence-Max-Token: {$ref: '#/components/headers/Fence-Max-Token'}
            ETag: {$ref: '#/components/headers/ETag'}
            Idempotency-Key: {$ref: '#/components/headers/Idempotency-Key'}
            Idempotency-Replayed: {$ref: '#/components/headers/Idempotency-Replayed'}
            Fence-Request-Window-Ms: {$ref: '#/components/headers/Fence-Request-Window-Ms'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Written'}
        '201':
          description: The key was created.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Written'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [stale_owner, token_retired, token_not_issued, token_not_yours, token_required,
         revision_mismatch, sequence_gap, sequence_passed, schema_violation, schema_invalid,
         schema_changed]
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key
      x-handler: keys.DeleteKey
      x-needs: onKey(write)
      x-traits: [Ordinary]
      x-values: false
      description: Needs the right `write`.
      parameters:
        - $ref: '#/components/parameters/Key'
        - $ref: '#/components/parameters/FenceToken'
        - $ref: '#/components/parameters/FenceSequence'
        - $ref: '#/components/parameters/IfMatch'
        - $ref: '#/components/parameters/IfNoneMatch'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/ChangeNow'
      responses:
        '200':
          description: The key was deleted.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Written'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [stale_owner, token_retired, token_not_issued, token_not_yours, token_required,
         revision_mismatch, sequence_gap, sequence_passed, key_not_found, schema_violation,
         schema_invalid, schema_changed]

  /v1/txn:
    x-constant: RouteTxn
    x-link: true
    x-scope: body
    post:
      operationId: commitTxn
      tags: [keys]
      summary: Change several keys, all or none
      x-handler: keys.Txn
      x-needs: authenticated
      x-rights: "`write` on the resource and on changed keys, `read` on checked keys"
      x-traits: [Ordinary]
      x-values: false
      description: |
        Needs the right `write` on the resource and on changed keys, and `read` on checked keys.

        A dry run lists why the store would refuse the transaction now, beginning with any problem
        of a token. If you leave out `tokens`, they are not checked, so you can ask before you take
        a lock.
      parameters:
        - $ref: '#/components/parameters/DryRun'
        - name: undo
          in: query
          description: The dry run also needs space to write the keys under the resource back.
          allowEmptyValue: true
          schema: {type: boolean}
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/ChangeNow'
        - $ref: '#/components/parameters/ChangeId'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Txn'}
      responses:
        '200':
          description: All operations were applied, or this was a dry run.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TxnResult'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [stale_owner, token_retired, token_not_issued, token_not_yours, token_required,
         revision_mismatch, key_not_found, schema_violation, schema_invalid, schema_changed]

  /v1/history:
    x-constant: RouteHistory
    get:
      operationId: listChanges
      tags: [keys]
      summary: List the changes of a tree, newest first
      x-handler: keys.ListChanges
      x-needs: onPrefix(read)
      x-traits: [Ordinary]
      x-values: false
      description: Needs the right `read` on all keys with the prefix.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - name: since
          in: query
          description: Only changes from then on. A duration such as `24h`, or a time (RFC 3339).
          schema: {type: string}
        - name: after
          in: query
          description: Only changes above this revision.
          schema: {type: integer, format: int64}
        - name: before
          in: query
          description: Only changes below this revision. Send the `next` of the page before.
          schema: {type: integer, format: int64}
        - $ref: '#/components/parameters/Leased'
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of changes.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changes'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/diff:
    x-constant: RouteDiff
    get:
      operationId: getDiff
      tags: [keys]
      summary: Compare a tree at two revisions
      x-handler: keys.GetDiff
      x-needs: onPrefix(read)
      x-traits: [Ordinary]
      x-values: true
      description: |
        Needs the right `read` on all keys with the prefix.

        If values are gone, the response is 410 `compacted`, which names the `keys`. So is that of a
        rollback.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - name: from
          in: query
          required: true
          description: The revision of the old values. It may be above `to`.
          schema: {type: integer, format: int64}
        - name: to
          in: query
          description: The revision of the new values, by default the newest. Send it with later pages.
          schema: {type: integer, format: int64}
        - $ref: '#/components/parameters/Leased'
        - name: values
          in: query
          description: Include the values.
          allowEmptyValue: true
          schema: {type: boolean}
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/After'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of the keys whose value or content type differs.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Diff'}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [compacted]

  /v1/rollback/{resource}:
    x-constant: RouteRollback
    x-scope: argument
    post:
      operationId: rollBack
      tags: [keys]
      summary: Return a tree to an earlier revision
      x-handler: keys.Rollback
      x-needs: onRollback
      x-rights: "`read` and `write`. A dry run needs only `read`"
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Needs the rights `read` and `write` on the resource, which must end in a slash. A dry run
        needs only `read`. Keys that live with a lease are left alone. The stored reason is
        `rollback to revision N`, or `rollback of revision N` with `only`, followed by yours.


        It is one transaction if that fits. From level 3 on, a larger one is checked as a whole and
        written in parts. If it stops in between, the outcome is `unknown`, and the same rollback
        does the rest. Only the last part has the request ID, so a seal says nothing about the others.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/DryRun'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/ChangeNow'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Rollback'}
      responses:
        '200':
          description: The tree is as it was, or this was a dry run.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RollbackResult'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [stale_owner, token_retired, token_not_issued, token_not_yours, token_required, compacted,
         revision_mismatch, key_not_found, schema_violation, schema_invalid, schema_changed]

  /v1/erase/{key}:
    x-constant: RouteErase
    x-scope: argument
    post:
      operationId: eraseKey
      tags: [keys]
      summary: Drop all earlier values of a key
      x-handler: keys.EraseKey
      x-needs: onKey(admin)
      x-traits: [Audited]
      x-values: false
      description: Needs the right `admin`. The current value stays, and backups keep the others.
      parameters:
        - $ref: '#/components/parameters/Key'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      responses:
        '200':
          description: The key has no earlier values any more.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [key_not_found]

  /v1/policies:
    x-constant: RoutePolicies
    get:
      operationId: listPolicies
      tags: [keys]
      summary: List retentions and quotas, with their usage
      x-handler: keys.ListPolicies
      x-needs: authenticated
      x-rights: a credential. It lists what `read`, `admin` or `metrics` covers
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Lists the policies on, above and under the prefix. Callers without the right `metrics` get
        those on whose prefix they have `read` or `admin`.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The policies.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Policies'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/policies/{resource}:
    x-scope: argument
    put:
      operationId: setPolicy
      tags: [keys]
      summary: Change the retention or quota of a prefix
      x-handler: keys.SetPolicy
      x-needs: onResource(admin)
      x-traits: [Audited]
      x-values: false
      description: >-
        Needs the right `admin` on the resource, which must end in a slash. A quota needs it on the
        folder above.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PolicyChange'}
      responses:
        '200':
          description: The policy was changed.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/batch:
    x-constant: RouteBatch
    x-scope: none
    post:
      operationId: writeBatch
      tags: [keys]
      summary: Make many independent writes
      x-handler: keys.ServeBatch
      x-needs: authenticated
      x-rights: "`write` on the key of each line"
      x-traits: [Ordinary]
      x-values: false
      description: |
        Each line is a put or delete with its own outcome, and needs the right `write` on its key.
        Its request ID is that of the batch, a dot and the number of the line.

        - Lines run concurrently, but those of one key run in order, and so do those with a
          `sequence` and the same token.
        - Each line has its own limits. You may wait for its result before you send the next line.
        - After an undecided line (429, 503 or 504), no further line begins. The rest get 503, or
          507 if the disk is full.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/ChangeNow'
        - $ref: '#/components/parameters/ChangeId'
      requestBody:
        required: true
        content:
          application/x-ndjson:
            schema: {type: string}
            x-event-schema: {$ref: '#/components/schemas/BatchLine'}
      responses:
        '200':
          description: A `BatchResult` for each line, in order. Any of them can be a refusal.
          headers: *writeHeaders
          content:
            application/x-ndjson:
              schema: {type: string}
              x-event-schema: {$ref: '#/components/schemas/BatchResult'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/watch:
    x-constant: RouteWatch
    x-link: true
    get:
      operationId: watchKeys
      tags: [keys]
      summary: Follow the changes under a prefix
      x-handler: keys.Watches.Watch
      x-needs: onPrefix(read)
      x-traits: [Ordinary]
      x-values: true
      description: |
        The response does not end, so read it as a stream. `Accept` chooses the format. Needs the
        right `read` on all keys with the prefix. Like a list, it leaves out the records of canaries.

        A server-sent event has the revision as its `id`, the type as its `event`, and the JSON as
        its `data`.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - name: after
          in: query
          description: Send the changes after this revision. Without it, begin with the next change.
          schema: {type: integer, format: int64}
        - name: Last-Event-Id
          in: header
          description: Overrides `after`. Browsers send it when they connect again.
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: A `WatchEvent` in each server-sent event, or on each line.
          headers: *readHeaders
          content:
            text/event-stream:
              schema: {type: string}
              x-event-schema: {$ref: '#/components/schemas/WatchEvent'}
            application/x-ndjson:
              schema: {type: string}
              x-event-schema: {$ref: '#/components/schemas/WatchEvent'}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [compacted]

  /v1/acquire/{resource}:
    x-constant: RouteAcquire
    x-link: true
    x-scope: argument
    post:
      operationId: acquireLock
      tags: [locks]
      summary: Take a lock, and get its token
      x-handler: locks.AcquireLock
      x-needs: onResource(lock)
      x-rights: "`lock`, and `write` for a key"
      x-traits: [WaitsForLock, TakesReports]
      x-values: false
      description: >-
        If you send it again with the same request ID, you keep your lock or your place in the
        queue. Needs the right `lock`, and `write` for a key.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/ChangeNow'
        - name: Prefer
          in: header
          description: >-
            With `respond-async, wait=5`, the status is 202 after 5 seconds of waiting. Send it with
            each wait, so that a short timeout can reveal a frozen node. With `confirm-grant`, the
            key of a waiter is only written by its first renewal, see `keyPending`.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Acquire'}
      responses:
        '201':
          description: You have the lock.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Granted'}
        '202':
          description: >-
            Only with `Prefer`: you still wait. Send the request again within 10 seconds, with the
            same ID and the rest of the wait. The body is a `Fate`.
          headers: *writeHeaders
          content:
            application/json: {}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [lock_held, not_holder, stale_owner, revision_mismatch, schema_violation, schema_invalid,
         schema_changed, cluster_conflict, token_required]

  /v1/renew/{resource}:
    x-constant: RouteRenew
    x-link: true
    x-scope: none
    post:
      operationId: renewLock
      tags: [locks]
      summary: Extend a lease
      x-handler: locks.RenewLock
      x-needs: onResource(lock)
      x-traits: [KeepsLease]
      x-values: false
      description: Needs the right `lock`.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Renew'}
      responses:
        '200':
          description: The lease was extended.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Renewed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [not_holder]

  /v1/release/{resource}:
    x-constant: RouteRelease
    x-link: true
    x-scope: argument
    post:
      operationId: releaseLock
      tags: [locks]
      summary: Free your lock
      x-handler: locks.ReleaseLock
      x-needs: onResource(lock)
      x-traits: [KeepsLease]
      x-values: false
      description: Its token is refused from then on. Needs the right `lock`.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Release'}
      responses:
        '200':
          description: The lock was released.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [not_holder]

  /v1/revoke/{resource}:
    x-constant: RouteRevoke
    x-scope: argument
    post:
      operationId: revokeLock
      tags: [locks]
      summary: Free a lock without its lease ID
      x-handler: locks.RevokeLock
      x-needs: onResource(admin)
      x-traits: [Audited]
      x-values: false
      description: |
        All earlier tokens become stale. Needs the right `admin`.

        Locks on keys under a revoked prefix stay held.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - name: token
          in: query
          description: Only if this is the newest token of the lock.
          schema: {type: integer, format: int64}
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      responses:
        '200':
          description: The lock was revoked.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [lock_not_found, lock_changed]

  /v1/require/{resource}:
    x-constant: RouteRequire
    x-scope: argument
    post:
      operationId: requireToken
      tags: [locks]
      summary: Refuse writes without a token forever
      x-handler: locks.RequireToken
      x-needs: onResource(admin)
      x-traits: [Audited]
      x-values: false
      description: |
        Needs the right `admin`.

        It applies even if nobody locks the resource.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      responses:
        '200':
          description: Writes need a token from now on.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/touch/{resource}:
    x-constant: RouteTouch
    x-link: true
    x-scope: argument
    post:
      operationId: touchLock
      tags: [locks]
      summary: Make earlier tokens stale without writing a value
      x-handler: locks.TouchLock
      x-needs: onResource(lock)
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Use it before you work under a lock whose `fence` is `write`. Needs the right `lock`.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/RequiredToken'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      responses:
        '200':
          description: Earlier tokens are refused from now on.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [stale_owner, token_retired, token_not_issued, token_not_yours]

  /v1/points/{resource}/{name}:
    x-constant: RoutePoints
    x-scope: parent
    put:
      operationId: reportPoint
      tags: [locks]
      summary: Report the highest token that another store has seen
      x-handler: locks.ReportPoint
      x-needs: onPoint(lock)
      x-traits: [Ordinary]
      x-values: false
      description: |
        Needs the right `lock`.

        A report is refused if its token is lower than the previous one, or was never issued.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - name: name
          in: path
          required: true
          description: The name of the enforcement point, without slashes.
          schema: {type: string}
        - $ref: '#/components/parameters/RequiredToken'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      responses:
        '200':
          description: The report was recorded.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        '201':
          description: The first report of this point was recorded.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Changed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [stale_owner, token_not_issued]

  /v1/locks:
    x-constant: RouteLocks
    get:
      operationId: listLocks
      tags: [locks]
      summary: List the locks that are held
      x-handler: locks.ListLocks
      x-needs: onPrefix(read)
      x-traits: [Ordinary]
      x-values: false
      description: Needs the right `read` on all keys with the prefix.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/After'
        - name: all
          in: query
          description: Add the other resources that refuse writes without a token.
          allowEmptyValue: true
          schema: {type: boolean}
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of locks.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Locks'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/locks/{resource}:
    get:
      operationId: getLock
      tags: [locks]
      summary: Show the holder, tokens and queue of a lock
      x-handler: locks.GetLock
      x-needs: onResource(read)
      x-traits: [Ordinary]
      x-values: false
      description: |
        Needs the right `read`.

        It also shows the latest refusals, and works for a key that the lock of a prefix covers.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The lock.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LockDetail'}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [lock_not_found]

  /v1/write-only:
    x-constant: RouteWriteOnly
    post:
      operationId: findWriteOnly
      tags: [keys]
      summary: Ask which values to mask
      x-handler: keys.FindWriteOnly
      x-needs: authenticated
      x-rights: "`read` or `write` on each key"
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Lists the keys that a schema marks as `writeOnly`, and those that look like passwords. They
        need not exist. Changes nothing.
        `FOLDER/@tree` stands for all keys that the folder could have.
        Needs the right `read` or `write` on each key. With `valueBase64`, it also finds the earlier
        versions of one key that have that value, and needs both rights. `passwords` then holds for
        the time after that value is written.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/WriteOnlyQuery'}
      responses:
        '200':
          description: The keys whose values should not be shown.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WriteOnly'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/fenced/{key}:
    x-constant: RouteFenced
    get:
      operationId: getFenced
      tags: [locks]
      summary: Ask whether a write needs a token
      x-handler: locks.GetFenced
      x-needs: onKey(write)
      x-traits: [Ordinary]
      x-values: false
      description: |
        Needs the right `write`.

        Unlike a write, it causes no refusal in the decisions and metrics.
      parameters:
        - $ref: '#/components/parameters/Key'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: Whether it does.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fenced'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/requests/{scope}:
    x-constant: RouteRequests
    x-link: true
    get:
      operationId: getRequest
      tags: [evidence]
      summary: Ask what became of a request
      x-handler: locks.GetRequest
      x-needs: onResource(read)
      x-traits: [Ordinary]
      x-values: false
      description: >-
        `request_not_found` does not prove that it had no effect. Seal it to be sure. Needs the
        right `read`.
      parameters:
        - $ref: '#/components/parameters/Scope'
        - $ref: '#/components/parameters/Id'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The record of the request.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fate'}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [request_not_found]

  /v1/seal/{scope}:
    x-constant: RouteSeal
    x-link: true
    post:
      operationId: sealRequest
      tags: [evidence]
      summary: Prevent a request from taking effect, unless it already has
      x-handler: locks.SealRequest
      x-needs: onResource(write | lock | admin)
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Send the `Request-Base` of that request. Needs the right `write`, `lock` or `admin`.
      parameters:
        - $ref: '#/components/parameters/Scope'
        - $ref: '#/components/parameters/Id'
        - $ref: '#/components/parameters/RequestBase'
      responses:
        '200':
          description: What became of the request.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fate'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/decisions:
    x-constant: RouteDecisions
    get:
      operationId: listDecisions
      tags: [evidence]
      summary: List refusals, lock events and changes by administrators
      x-handler: locks.ListDecisions
      x-needs: onDecisions
      x-rights: "`read`"
      x-traits: [Ordinary]
      x-values: false
      description: Needs the right `read` on the resource.
      parameters:
        - name: resource
          in: query
          description: Only this key or lock. `app/` includes everything under it.
          schema: {type: string}
        - name: request
          in: query
          description: Only this request ID.
          schema: {type: string}
        - name: code
          in: query
          description: Only these codes, separated by commas.
          schema: {type: string}
        - name: outcome
          in: query
          description: Only this outcome.
          schema: {type: string, enum: [applied, refused]}
        - name: since
          in: query
          description: Only the recent past, such as `10m`, by the node's clock.
          schema: {type: string}
        - name: before
          in: query
          description: Only entries with a lower `seq`.
          schema: {type: integer, format: int64}
        - name: after
          in: query
          description: Only entries with a higher `seq`.
          schema: {type: integer, format: int64}
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/Consistency'
        - name: order
          in: query
          description: With `asc` the oldest entry comes first. The default is `desc`.
          schema: {type: string, enum: [asc, desc]}
        - name: late
          in: query
          description: Only late writes.
          allowEmptyValue: true
          schema: {type: boolean}
      responses:
        '200':
          description: A page of decisions.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Decisions'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/timeline/{resource}:
    x-constant: RouteTimeline
    get:
      operationId: getTimeline
      tags: [evidence]
      summary: Show the locks, writes and refusals of a resource in order
      x-handler: locks.GetTimeline
      x-needs: onResource(read)
      x-traits: [Ordinary]
      x-values: false
      description: |
        Needs the right `read`.

        It joins the decisions and the kept versions of keys into one history. That covers
        everything under the resource, the locks on prefixes above it that you may read, and
        restores. It leaves out waits and `lock_held`.

        - A page has the newest `limit` events, oldest first.
        - The writes of a transaction with one token are one event, named after the first key, and
          so are equal refusals in a row.
        - `leases` describes the tokens in these events, and up to eight other leases of that time.
        - Only the writes of the first 2,000 keys are read. `reach` says how complete the history
          is.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - name: before
          in: query
          description: "`next` or `previous` of another page."
          schema: {type: string}
        - name: until
          in: query
          description: Only events up to this time, in Unix milliseconds.
          schema: {type: integer, format: int64}
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of events.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Timeline'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/registrations:
    x-constant: RouteRegistrations
    get:
      operationId: listRegistrations
      tags: [keys]
      summary: List registered servers and other keys that expire
      x-handler: keys.ListRegistrations
      x-needs: authenticated
      x-rights: a credential. It lists what `read` covers
      x-traits: [Ordinary]
      x-values: true
      description: >-
        Lists the keys on which the caller has the right `read`, except those under `rollouts/`.
        Values above 1,024 bytes are left out.
      parameters:
        - $ref: '#/components/parameters/Prefix'
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/After'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: A page of keys in order.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/List'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/rollouts:
    x-constant: RouteRollouts
    get:
      operationId: listRollouts
      tags: [evidence]
      summary: List the latest rollout of each prefix
      x-handler: keys.ListRollouts
      x-needs: authenticated
      x-rights: a credential. It lists what `read` covers
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Lists the prefixes on which the caller has the right `read`. For `unseen`, `rollout` or `audit`
        is enough, too.
      parameters:
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The rollouts, stuck ones first.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Rollouts'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/document/{resource}:
    x-constant: RouteDocument
    get:
      operationId: getDocument
      tags: [keys]
      summary: Read a tree as one typed document
      x-handler: keys.GetDocument
      x-needs: onResource(read)
      x-traits: [Ordinary]
      x-values: true
      description: >-
        Needs the right `read` on the prefix, which must end in a slash. Keys that expire and the
        records of jobs are left out. The status is 404 if there are no others.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - name: wait
          in: query
          description: With `If-None-Match`, wait this long for a change, such as `30s`. At most `10m`.
          schema: {type: string}
        - name: If-None-Match
          in: header
          description: The `ETag` that you have, or `"0"` for no document. It is not a revision.
          schema: {type: string}
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The document.
          headers: *keyHeaders
          content:
            application/json:
              schema: {type: object, additionalProperties: {}}
        '304':
          description: The document has not changed.
          headers: *keyHeaders
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [key_not_found, limit_exceeded]

  /v1/config:
    x-constant: RouteConfig
    x-link: true
    get:
      operationId: getConfig
      tags: [keys]
      summary: Read the merged document that a consumer may run now
      x-handler: keys.Configs.Get
      x-needs: onEachLayer(read)
      x-traits: [Ordinary]
      x-values: true
      description: >-
        Needs the right `read` on each layer. Changes that a rollout in stages or a canary holds
        back are left out before the layers are merged. So are keys that expire, and the records of
        jobs. The status is 404 if a layer has no others, and is not optional.
      parameters:
        - name: layer
          in: query
          required: true
          description: A prefix that ends in a slash. Repeat it for each layer. Later ones win.
          schema: {type: array, maxItems: 64, items: {type: string}}
        - name: optional
          in: query
          description: One of the layers, which may be empty. Repeat it for each such layer.
          schema: {type: array, items: {type: string}}
        - name: consumer
          in: query
          description: The key of your report. Without a report, you get a change with its last stage.
          schema: {type: string}
        - name: origins
          in: query
          description: Name the layer of each value.
          allowEmptyValue: true
          schema: {type: boolean}
        - name: wait
          in: query
          description: With `If-None-Match`, wait this long for a change, such as `30s`. At most `10m`.
          schema: {type: string}
        - name: If-None-Match
          in: header
          description: The `etag` of the last response, which may have been a problem.
          schema: {type: string}
        - name: Prefer
          in: header
          description: With `late-report`, you obey `reportAfterMs`. A large fleet then gets its changes sooner.
          schema: {type: string}
      responses:
        '200':
          description: The document, and what a report needs.
          headers: *keyHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Config'}
        '304':
          description: Nothing has changed for this caller.
          headers: *keyHeaders
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [key_not_found, limit_exceeded, compacted]

  /v1/abort/{resource}:
    x-constant: RouteAbort
    x-scope: argument
    post:
      operationId: abortRollout
      tags: [keys]
      summary: Abort a rollout that is running or stuck
      x-handler: keys.AbortRollout
      x-needs: onResource(read)
      x-rights: "`read`, `write` and `rollout`, and `lock` or `admin` on the pipeline's lock"
      x-traits: [Audited]
      x-values: false
      description: >-
        Needs the rights `read`, `write` and `rollout` on the resource. It also needs `admin` on the
        pipeline's lock while that is held, and otherwise `lock`. It writes the old values back, and
        revokes that lock.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/EndRollout'}
      responses:
        '200':
          description: The old values are back.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Committed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [stale_owner, token_retired, token_not_issued, token_not_yours, token_required, lock_held, compacted,
         revision_mismatch, key_not_found, schema_violation, schema_invalid, schema_changed]

  /v1/accept/{resource}:
    x-constant: RouteAccept
    x-scope: argument
    post:
      operationId: acceptRollout
      tags: [keys]
      summary: Keep the change of a rollout that is running or stuck
      x-handler: keys.AcceptRollout
      x-needs: onResource(read)
      x-rights: the same as an abort
      x-traits: [Audited]
      x-values: false
      description: >-
        Needs the same rights as an abort, but a stuck rollout needs no right to write its keys. A running pipeline stops
        watching, and succeeds.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/EndRollout'}
      responses:
        '200':
          description: The rollout is done.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Committed'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes:
        [stale_owner, token_retired, token_not_issued, token_not_yours, token_required, lock_held, compacted,
         revision_mismatch, key_not_found, schema_violation, schema_invalid, schema_changed]

  /v1/rollouts/{resource}:
    get:
      operationId: getRollout
      tags: [evidence]
      summary: Show which consumers run the keys under a prefix
      x-handler: keys.GetRollout
      x-needs: onRollout
      x-rights: "`read`. For the progress of a write, `rollout` is enough"
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Needs the right `read` on the prefix, which must end in a slash. Reasons of refusals also need
        the right `rollout`, or `read` on their keys under `rollouts/`.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/Limit'
        - $ref: '#/components/parameters/Consistency'
        - name: stages
          in: query
          description: Add what a pipeline must know for a rollout in stages.
          allowEmptyValue: true
          schema: {type: boolean}
        - name: write
          in: query
          description: >-
            The revision of a write. The response then says only which consumers have that write,
            and the resource may also be its key. The right `rollout` is enough for that.
          schema: {type: integer, format: int64}
      responses:
        '200':
          description: The consumers and the latest rollout, or the progress of a write.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RolloutResult'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/admission:
    x-constant: RouteAdmission
    x-link: true
    get:
      operationId: getAdmission
      tags: [keys]
      summary: Ask which changes a consumer must not use yet
      x-handler: keys.Watches.GetAdmission
      x-needs: onLayers(read)
      x-traits: [Ordinary]
      x-values: true
      description: >-
        A consumer that takes part in stages asks this before it uses keys that it has read. Needs
        the right `read` on all keys with each prefix. After `compacted`, keep your values, and ask
        again. If that has `remainingMs`, a restore has just ended all reports, and a program that is
        starting should ask again after that time.
      parameters:
        - name: prefix
          in: query
          description: The prefixes that the consumer follows, one on each line. At most 64.
          schema: {type: string}
        - name: revision
          in: query
          required: true
          description: Of the keys that it has read.
          schema: {type: integer, format: int64}
        - name: consumer
          in: query
          description: The key of its report. Without one, it is admitted with the last stage.
          schema: {type: string}
        - name: held
          in: query
          description: The `held` of the last response, with commas between the revisions.
          schema: {type: string}
        - name: canary
          in: query
          description: >-
            The `canary` of the last response. Send it also if it was false. That shows that the
            program has keys already, which it can keep after a restore.
          schema: {type: boolean}
        - name: wait
          in: query
          description: With `held` or `canary`, wait up to this long for one to change, such as `30s`. At most `10m`.
          schema: {type: string}
      responses:
        '200':
          description: What the consumer must use instead.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Admission'}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [compacted]

  /v1/terraform/{state}:
    x-constant: RouteTerraform
    x-scope: none
    get:
      operationId: getTerraformState
      tags: [terraform]
      summary: Read a Terraform state or its history
      x-handler: locks.GetTerraformState
      x-needs: onTerraform(read)
      x-traits: [ForTerraform]
      x-values: true
      description: |
        Needs the right `read` on `terraform/{state}/`.

        The status is 404 if there is no state.
      security: &withPassword [{secret: []}, {password: []}, {}]
      parameters:
        - $ref: '#/components/parameters/StateName'
        - name: version
          in: query
          description: Return this version instead of the newest.
          schema: {type: integer, format: int64}
        - name: history
          in: query
          description: List the versions instead.
          allowEmptyValue: true
          schema: {type: boolean}
      responses:
        '200':
          description: The state as the tool has stored it, or its history.
          headers:
            Fence-Version: {$ref: '#/components/headers/Fence-Version'}
            Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/json:
              schema:
                anyOf:
                  - $ref: '#/components/schemas/TerraformHistory'
                  - {type: object, additionalProperties: true}
              x-schema-with:
                history: {$ref: '#/components/schemas/TerraformHistory'}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [key_not_found, compacted]
    post:
      operationId: storeTerraformState
      tags: [terraform]
      summary: Store a new version of a Terraform state
      x-handler: locks.StoreTerraformState
      x-needs: onTerraform(read, write, lock)
      x-traits: [ForTerraform]
      x-values: false
      description: |
        Send either `ID` and a body, or `rollback`. Only a rollback needs a request ID. Needs the
        rights `read`, `write` and `lock`.

        - With `ID`, the status is 409 if that lock was released or revoked, or if somebody has
          locked the state since. A second request with the same ID and body changes nothing.
        - With `rollback`, it is 423 while the state is locked. Send an `Idempotency-Key` if you may
          retry it.
      security: *withPassword
      parameters:
        - $ref: '#/components/parameters/StateName'
        - name: ID
          in: query
          description: The ID in the lock document.
          schema: {type: string}
        - name: rollback
          in: query
          description: Store this earlier version again, with a higher serial unless it is encrypted.
          schema: {type: integer, format: int64}
        - name: Content-MD5
          in: header
          description: The MD5 of the state, in base64. A state that does not match is refused.
          schema: {type: string}
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      requestBody:
        content:
          application/json:
            schema: {type: object, additionalProperties: {}}
      responses:
        '200':
          description: The version was stored.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TerraformChanged'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [stale_owner, token_retired, token_not_yours, token_required, not_holder, lock_held,
        key_not_found, compacted, schema_violation, schema_invalid, schema_changed]
    delete:
      operationId: deleteTerraformState
      tags: [terraform]
      summary: Delete a Terraform state with all its versions
      x-handler: locks.DeleteTerraformState
      x-needs: onTerraform(read, write, lock)
      x-traits: [ForTerraform]
      x-values: false
      description: |
        Needs the rights `read`, `write` and `lock`.

        The status is 423 while the state is locked. Send an `Idempotency-Key` if you may retry it.
      security: *withPassword
      parameters:
        - $ref: '#/components/parameters/StateName'
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      responses:
        '200':
          description: The state was deleted, or did not exist.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TerraformChanged'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [lock_held]
    x-methods: # the tag terraform describes them
      LOCK:
        summary: Lock a Terraform state
        x-handler: locks.LockTerraformState
        x-needs: onTerraform(read, write, lock)
        x-traits: [ForTerraform]
        x-values: true
      UNLOCK:
        summary: Unlock a Terraform state
        x-handler: locks.UnlockTerraformState
        x-needs: onTerraform(lock | admin)
        x-traits: [ForTerraform]
        x-values: false
        parameters:
          - {name: require-id, in: query, schema: {type: boolean, default: true}}

  /v1/backup:
    x-constant: RouteBackup
    get:
      operationId: getBackup
      tags: [backups]
      summary: Download the whole store
      x-handler: backups.Backup
      x-needs: onStore(backup)
      x-traits: [Ordinary]
      x-values: true
      description: |
        The download may break off, so check it with `fencekv verify`. Needs the right `backup`.

        A node that encrypts its disk or its scheduled backups sends an age file for the same keys.
        For a plain file, send `Accept: application/octet-stream`, with no other type. Only that
        works at a node that has lost its only key file together with its data.

        A node sends two backups at a time.
      parameters:
        - $ref: '#/components/parameters/Consistency'
        - name: Fence-Disk
          in: header
          description: >-
            The ID by which `fencekv backup` names the disk of its file. You get `storage_low` if a
            node has its data there, and the file would leave too little space for writes.
          schema: {type: string}
      responses:
        '200':
          description: The backup.
          headers:
            Content-Disposition: {$ref: '#/components/headers/Content-Disposition'}
            Fence-Recipients: {$ref: '#/components/headers/Fence-Recipients'}
            Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
            Fence-Age-Ms: {$ref: '#/components/headers/Fence-Age-Ms'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/vnd.age:
              schema: {type: string, format: binary}
            application/octet-stream:
              schema: {type: string, format: binary}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [cluster_conflict, storage_low]

  /v1/restore:
    x-constant: RouteRestore
    x-scope: none
    post:
      operationId: restoreBackup
      tags: [backups]
      summary: Replace the store's contents with a backup
      x-handler: backups.Restore
      x-needs: onRestore
      x-rights: "`restore`. With `?access`, also `access`"
      x-traits: [Audited, Heartbeats]
      x-values: false
      description: |
        All locks end, and all tokens become stale. Needs the right `restore`. The backup may be
        encrypted for one of the node's keys.

        You get `cluster_conflict` if the backup's cluster had access control or encrypted disks, and
        this one doesn't. To restore without that protection, add `allow-open` or `allow-plain-disk`
        to the header `Prefer`.
      parameters:
        - $ref: '#/components/parameters/DryRun'
        - name: min-epoch
          in: query
          description: Keep all new revisions and tokens above those of this epoch.
          schema: {type: integer, format: int64}
        - name: access
          in: query
          description: Add missing principals and credentials. Needs the right `access`, too.
          allowEmptyValue: true
          schema: {type: boolean}
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
        - $ref: '#/components/parameters/Heartbeat'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {type: string, format: binary}
      responses:
        '200':
          description: The store was restored, or this was a dry run.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RestoreResult'}
        '202': {$ref: '#/components/responses/Heartbeats'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [restore_conflict, image_damaged, image_newer]

  /v1/access:
    x-constant: RouteAccess
    x-scope: none
    get:
      operationId: getAccess
      tags: [access]
      summary: List principals and credentials
      x-handler: principals.GetAccess
      x-needs: onStore(access | audit)
      x-traits: [Ordinary]
      x-values: false
      description: Needs the right `access` or `audit`.
      parameters:
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: All of them, without the secrets.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Access'}
        default: {$ref: '#/components/responses/ReadProblem'}
    post:
      operationId: changeAccess
      tags: [access]
      summary: Change principals and credentials
      x-handler: principals.ChangeAccess
      x-needs: onStore(access)
      x-traits: [Audited]
      x-values: false
      description: |
        Needs the right `access`.

        A change works at once, also on open connections, and closes the affected watches and waits.
        `prefix`, `disabled`, `since` and `expires` must not be `null`.
      parameters:
        - $ref: '#/components/parameters/IdempotencyKey'
        - $ref: '#/components/parameters/RequestId'
        - $ref: '#/components/parameters/RequestBase'
        - $ref: '#/components/parameters/ChangeReason'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AccessChange'}
      responses:
        '200':
          description: The change is in effect.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/AccessChanged'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [revision_mismatch]

  /v1/access/login:
    x-constant: RouteLogin
    post:
      operationId: logIn
      tags: [access]
      summary: Get a secret for the token of an issuer
      x-handler: principals.LogIn
      x-needs: nothing
      x-rights: an issuer's token
      x-traits: [Ordinary]
      x-values: false
      description: >-
        The secret is valid until the token expires, and for an hour at most. Logins with the same
        subject may get the same secret. It is always safe to send a login again.
      security:
        - loginToken: []
      parameters:
        - name: ttl
          in: query
          description: >-
            How long the secret should last instead, such as `2h`. A shared one has up to 2 % less.
            More than the usual time is refused, unless the issuer's `maxTtlMs` allows it.
          schema: {type: string}
      responses:
        '200':
          description: The secret.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LoggedIn'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/access/sign-on:
    x-constant: RouteSignOn
    get:
      operationId: listProviders
      tags: [access]
      summary: List the providers at which people sign in
      x-handler: sessions.ListProviders
      x-needs: nothing
      x-traits: [Ordinary]
      x-values: false
      security: []
      responses:
        '200':
          description: The providers that this node knows.
          headers:
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignOnOffer'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/access/sign-on/begin:
    x-constant: RouteSignOnBegin
    post:
      operationId: beginSignOn
      tags: [access]
      summary: Begin a person's sign-in
      x-handler: sessions.Begin
      x-needs: nothing
      x-traits: [Ordinary]
      x-values: false
      description: >-
        It stores nothing. Keep the verifier, and send a browser to the URL.
      security: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SignOnBegin'}
      responses:
        '200':
          description: Where to sign in.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignOnBegun'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [provider_unavailable]

  /v1/access/sign-on/finish:
    x-constant: RouteSignOnFinish
    post:
      operationId: finishSignOn
      tags: [access]
      summary: Get a secret for the response of a provider
      x-handler: sessions.Finish
      x-needs: nothing
      x-rights: a provider's code
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Any node can finish a sign-in. A code works once, so begin again if no response comes.
      security: []
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SignOnFinish'}
      responses:
        '200':
          description: The secret of a new session.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LoggedIn'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [provider_unavailable]

  /v1/access/sign-out:
    x-constant: RouteSignOut
    post:
      operationId: signOut
      tags: [access]
      summary: End your session
      x-handler: sessions.SignOut
      x-needs: authenticated
      x-rights: a person's session
      x-traits: [Ordinary]
      x-values: false
      description: >-
        Your other sessions continue. If you send it again, you get `unauthenticated`.
      responses:
        '200':
          description: The session that has ended.
          headers: *writeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Login'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/access/issuer-check:
    x-constant: RouteIssuerCheck
    get:
      operationId: checkIssuer
      tags: [access]
      summary: Let this node try to fetch the keys of an issuer
      x-handler: principals.CheckIssuer
      x-needs: onStore(access)
      x-traits: [Ordinary]
      x-values: false
      description: It stores nothing. Needs the right `access`.
      parameters:
        - name: name
          in: query
          required: true
          description: The name of the issuer.
          schema: {type: string}
      responses:
        '200':
          description: The result.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/IssuerCheck'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/access/fenced/{resource}:
    x-constant: RouteAccessFenced
    get:
      operationId: getFencedResource
      tags: [access]
      summary: Ask whether a writer also needs the right to lock
      x-handler: locks.GetFencedResource
      x-needs: onAccessToResource
      x-rights: "`access` or `audit`"
      x-traits: [Ordinary]
      x-values: false
      description: Like `/v1/fenced`, but also for a prefix. Needs the right `access` or `audit`.
      parameters:
        - $ref: '#/components/parameters/Resource'
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: Whether a write there needs a token.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Fenced'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/access/whoami:
    x-constant: RouteWhoami
    get:
      operationId: whoami
      tags: [access]
      summary: Show your principal and its grants
      x-handler: principals.Whoami
      x-needs: authenticated
      x-rights: a credential
      x-traits: [Ordinary]
      x-values: false
      parameters:
        - $ref: '#/components/parameters/Consistency'
      responses:
        '200':
          description: The caller.
          headers: *readHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Caller'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/cluster:
    x-constant: RouteCluster
    get:
      operationId: getCluster
      tags: [cluster]
      summary: List the members
      x-handler: members.GetCluster
      x-needs: onStore(members | metrics)
      x-traits: [Ordinary]
      x-values: false
      description: Needs the right `members` or `metrics`.
      responses:
        '200':
          description: The members that this node knows.
          headers: &nodeHeaders
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/cluster/health:
    x-constant: RouteClusterHealth
    get:
      operationId: getClusterHealth
      tags: [cluster]
      summary: Ask all members how they are doing
      x-handler: health.GetClusterHealth
      x-needs: nothing
      x-rights: "`metrics`"
      x-traits: [Ordinary]
      x-values: false
      description: |
        Works without a leader. Needs the right `metrics`.

        A member that doesn't say is `unknown`.
      responses:
        '200':
          description: What the members said within three seconds.
          headers: *nodeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterHealth'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/cluster/members:
    x-constant: RouteMembers
    post:
      operationId: joinCluster
      tags: [internal]
      summary: Add a node
      x-handler: members.JoinMember
      x-needs: nothing
      x-rights: a join secret, or `members`
      x-traits: [Audited, Heartbeats]
      x-values: false
      description: |
        The new node sends this itself, with its join secret. The header `Known-Level` has the highest
        cluster level that its build knows. Without the header, that is level 1.
      parameters:
        - $ref: '#/components/parameters/Heartbeat'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Joiner'}
      responses:
        '200':
          description: The node is a member.
          headers: &memberHeaders
            Fence-Outcome: {$ref: '#/components/headers/Fence-Outcome'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Joined'}
        '202': {$ref: '#/components/responses/Heartbeats'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/cluster/members/{name}:
    x-one-segment: true
    delete:
      operationId: removeMember
      tags: [cluster]
      summary: Remove a node
      x-handler: members.RemoveMember
      x-needs: onStore(members)
      x-traits: [Audited, Heartbeats, Removal]
      x-values: false
      description: Its process ends. Needs the right `members`.
      parameters:
        - name: name
          in: path
          required: true
          description: The name of the node.
          schema: {type: string}
        - $ref: '#/components/parameters/Heartbeat'
      responses:
        '200':
          description: The node was removed.
          headers: *memberHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
        '202': {$ref: '#/components/responses/Heartbeats'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [member_not_found]

  /v1/cluster/promote:
    x-constant: RoutePromote
    post:
      operationId: promoteMember
      tags: [cluster]
      summary: Give a replica a vote
      x-handler: members.PromoteMember
      x-needs: onStore(members)
      x-traits: [Audited, Heartbeats]
      x-values: false
      description: It must respond and have caught up. A voter stays as it is. Needs the right `members`.
      parameters:
        - $ref: '#/components/parameters/Heartbeat'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Promote'}
      responses:
        '200':
          description: The member is a voter.
          headers: *memberHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
        '202': {$ref: '#/components/responses/Heartbeats'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [member_not_found]

  /v1/cluster/transfer:
    x-constant: RouteTransfer
    post:
      operationId: transferLeadership
      tags: [cluster]
      summary: Let another node lead
      x-handler: members.TransferLeadership
      x-needs: onStore(members)
      x-traits: [Audited, Heartbeats]
      x-values: false
      description: Needs the right `members`.
      parameters:
        - $ref: '#/components/parameters/Heartbeat'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Transfer'}
      responses:
        '200':
          description: The leadership was transferred.
          headers: *memberHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
        '202': {$ref: '#/components/responses/Heartbeats'}
        default: {$ref: '#/components/responses/WriteProblem'}
      x-codes: [member_not_found]

  /v1/upgrade/finalize:
    x-constant: RouteFinalize
    post:
      operationId: finalizeUpgrade
      tags: [cluster]
      summary: Raise the cluster to the level of its new build
      x-handler: members.FinalizeUpgrade
      x-needs: onStore(members)
      x-traits: [Audited, Heartbeats]
      x-values: false
      description: |
        Every member must respond and know that level. Afterwards, older builds can't be members. A
        second call changes nothing. Needs the right `members`.
      parameters:
        - $ref: '#/components/parameters/Heartbeat'
      responses:
        '200':
          description: The cluster has the highest level that the leader knows.
          headers: *memberHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Finalized'}
        '202': {$ref: '#/components/responses/Heartbeats'}
        default: {$ref: '#/components/responses/WriteProblem'}

  /v1/status:
    x-constant: RouteStatus
    x-link: true
    get:
      operationId: getStatus
      tags: [cluster]
      summary: Show what this node knows without asking the others
      description: |
        A node that may be a second cluster responds with `not_ready`, so that clients pass it. With
        `Prefer: any-status`, it gives its status all the same.
      x-handler: health.GetStatus
      x-needs: nothing
      x-rights: nothing. The whole status needs `metrics`
      x-traits: [Vital]
      x-values: false
      responses:
        '200':
          description: The status of the node.
          headers: *nodeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StatusResult'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /metrics:
    x-constant: RouteMetrics
    get:
      operationId: getMetrics
      tags: [cluster]
      summary: Get the metrics for Prometheus
      x-handler: health.GetMetrics
      x-needs: onStore(metrics)
      x-traits: [Vital]
      x-values: false
      description: Needs the right `metrics`.
      responses:
        '200':
          description: The metrics of this node.
          headers: *nodeHeaders
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ReadProblem'}

  /healthz:
    x-constant: RouteHealth
    get:
      operationId: getHealth
      tags: [cluster]
      summary: Check that the process responds
      x-handler: health.GetHealth
      x-needs: nothing
      x-traits: [Probe, Vital]
      x-values: false
      security: []
      responses:
        '200':
          description: It does, but it may have no leader.
          headers: *nodeHeaders
          content:
            text/plain:
              schema: {type: string}
        default: {$ref: '#/components/responses/ReadProblem'}

  /readyz:
    x-constant: RouteReady
    get:
      operationId: getReady
      tags: [cluster]
      summary: Check that the node can serve reads and writes
      x-handler: health.GetReady
      x-needs: nothing
      x-traits: [Probe, Vital]
      x-values: false
      description: |
        With `verbose`, the body has a line for each check, also with status 503:

        - `started`: the node has caught up with a leader since its start.
        - `leader`: it knows a leader.
        - `commits`: the cluster commits writes, and the node has applied them within two seconds.
        - `current`: the node was up to date in the last five seconds. The line only appears if it
          fails.
        - `disk-space`: it is above `--storage-low`. This only warns.
        - `certificate-http`, `certificate-raft`: 30 days are left. This only warns. After expiry,
          the days are negative.

        Callers without the right `metrics` get the plain response, with the same status. Until
        `started` passes, the node does not know who has that right, so ask over its admin socket.
      parameters:
        - name: verbose
          in: query
          description: Add a line for each check, if the caller has the right `metrics`.
          allowEmptyValue: true
          schema: {type: boolean}
      responses:
        '200':
          description: The node is ready.
          headers: *nodeHeaders
          content:
            text/plain:
              schema: {type: string}
        '503':
          description: The node is not ready. The body is text if it lists the checks.
          headers:
            Retry-After: {$ref: '#/components/headers/Retry-After'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            text/plain:
              schema: {type: string}
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/openapi.yaml:
    x-constant: RouteOpenAPI
    get:
      operationId: getDescription
      tags: [pages]
      summary: Get this description
      x-handler: pages.getDescription
      x-needs: nothing
      x-traits: [Ordinary]
      x-values: false
      security: []
      responses:
        '200':
          description: The description of the version that the node runs.
          headers: *nodeHeaders
          content:
            application/yaml: {}
        default: {$ref: '#/components/responses/ReadProblem'}

  /problems/:
    x-constant: RouteProblems
    get:
      operationId: listProblemPages
      tags: [pages]
      summary: List all error codes
      x-handler: pages.problemPage
      x-needs: nothing
      x-traits: [Page]
      x-values: false
      security: []
      responses:
        '200':
          description: A web page.
          headers: *nodeHeaders
          content:
            text/html:
              schema: {type: string}
        default: {$ref: '#/components/responses/ReadProblem'}

  /problems/{code}:
    x-one-segment: true
    get:
      operationId: getProblemPage
      tags: [pages]
      summary: Explain an error code
      x-handler: pages.problemPage
      x-needs: nothing
      x-traits: [Page]
      x-values: false
      security: []
      parameters:
        - name: code
          in: path
          required: true
          description: The `code` of a problem.
          schema: {type: string}
      responses:
        '200':
          description: A web page.
          headers: *nodeHeaders
          content:
            text/html:
              schema: {type: string}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [route_not_found]

  /ui:
    get:
      operationId: redirectToConsole
      tags: [pages]
      summary: Redirect to the console
      x-handler: pages.redirectToConsole
      x-needs: nothing
      x-traits: [Page]
      x-values: false
      security: []
      responses:
        '302':
          description: The console is at `/ui/`.
          headers:
            Location: {$ref: '#/components/headers/Location'}
            Fence-Store: {$ref: '#/components/headers/Fence-Store'}
            Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
            Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
          content:
            text/html:
              schema: {type: string}
        default: {$ref: '#/components/responses/ReadProblem'}

  /ui/:
    get:
      operationId: getConsole
      tags: [pages]
      summary: Open the console
      x-handler: pages.getConsoleFile
      x-needs: nothing
      x-traits: [Page, ConsoleCode, AnyQuery]
      x-values: false
      security: []
      responses:
        '200':
          description: A web page.
          headers: *nodeHeaders
          content:
            text/html:
              schema: {type: string}
        default: {$ref: '#/components/responses/ReadProblem'}

  /ui/{file}:
    get:
      operationId: getConsoleFile
      tags: [pages]
      summary: Get a file of the console
      x-handler: pages.getConsoleFile
      x-needs: nothing
      x-traits: [Page, ConsoleCode]
      x-values: false
      security: []
      parameters:
        - name: file
          in: path
          required: true
          description: The path of the file.
          schema: {type: string}
      responses:
        '200':
          description: The file.
          headers: *nodeHeaders
          content:
            '*/*':
              schema: {type: string, format: binary}
        default: {$ref: '#/components/responses/ReadProblem'}
      x-codes: [route_not_found]

  /v1/link:
    x-constant: RouteLink
    get:
      operationId: openLink
      tags: [internal]
      summary: Switch to the protocol of the Go client
      x-handler: links.upgrade
      x-needs: nothing
      x-traits: [Ordinary]
      x-values: false
      description: |
        Needs HTTP/1.1 and the headers `Connection` and `Upgrade`.
        See httpapi/wire/link/README.md.

        Only the calls on the link need rights.
      responses:
        '101':
          description: The connection is a link now.
          headers: *nodeHeaders
        default: {$ref: '#/components/responses/ReadProblem'}

  /v1/peer:
    x-constant: RoutePeer
    get:
      operationId: getPeer
      tags: [internal]
      summary: Tell another node who this one is
      x-handler: members.GetPeer
      x-needs: nothing
      x-traits: [Ordinary]
      x-values: false
      description: |
        A member says only its name, unless the ID is that of a member.
      security: []
      parameters:
        - name: server
          in: query
          description: The server ID of the node that asks.
          schema: {type: string}
      responses:
        '200':
          description: The node.
          headers: *nodeHeaders
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Hello'}
        default: {$ref: '#/components/responses/ReadProblem'}

components:
  securitySchemes:
    secret:
      type: http
      scheme: bearer
      description: A secret that begins with `fkv_`. Callers with a client certificate need none.
    loginToken:
      type: http
      scheme: bearer
      bearerFormat: JWT
      description: A token of a registered issuer. Only for a login.
    password:
      type: http
      scheme: basic
      description: Any user name, and a secret as the password. Only for Terraform states.

  parameters:
    Heartbeat:
      name: Prefer
      in: header
      description: With `heartbeat=10`, a response that takes over 10 seconds has the status 202.
      schema: {type: string}
    StateName:
      name: state
      in: path
      required: true
      description: >-
        The name of a Terraform state, such as `shop/prod`. It is like a key, but has at most 256
        bytes and no segment that begins with a dot.
      schema: {type: string}
    Key:
      name: key
      in: path
      required: true
      description: >-
        UTF-8 of 1 to 512 bytes, such as `app/report`. It has no control characters, and no segments
        that are empty, `.` or `..`.
      schema: {type: string}
    Resource:
      name: resource
      in: path
      required: true
      description: A key, or a prefix that ends in a slash and covers all keys under it.
      schema: {type: string}
    Scope:
      name: scope
      in: path
      required: true
      description: The key of the request, or the resource of its lock or transaction.
      schema: {type: string}
    Id:
      name: id
      in: query
      required: true
      description: The request ID.
      schema: {type: string}
    Prefix:
      name: prefix
      in: query
      description: Only names that begin with this.
      schema: {type: string}
    Limit:
      name: limit
      in: query
      description: The size of a page.
      schema: {type: integer, format: int64, minimum: 1, maximum: 1000, default: 100}
    After:
      name: after
      in: query
      description: "`next` of the previous page."
      schema: {type: string}
    Consistency:
      name: consistency
      in: query
      description: With `stale`, the node responds with what it has, and does not ask the leader.
      schema: {type: string, enum: [linearizable, stale], default: linearizable}
    Leased:
      name: leased
      in: query
      description: Include the keys that expire, with a TTL or with a lease. The default is false.
      allowEmptyValue: true
      schema: {type: boolean}
    DryRun:
      name: dry-run
      in: query
      description: Change nothing, and say what would happen.
      allowEmptyValue: true
      schema: {type: boolean}
    FenceToken:
      name: Fence-Token
      in: header
      description: The token of a lock that covers the key.
      schema: {type: integer, format: int64, minimum: 1}
    RequiredToken:
      name: Fence-Token
      in: header
      required: true
      description: A token of the lock.
      schema: {type: integer, format: int64, minimum: 1}
    FenceSequence:
      name: Fence-Sequence
      in: header
      description: >-
        Numbers the writes with one token, from 1. Each is applied once and in order, and needs no
        request ID.
      schema: {type: integer, format: int64, minimum: 1}
    IfMatch:
      name: If-Match
      in: header
      description: >-
        Only if the key is at this revision, which is in quotes as in `"41"`. `*` means any
        revision, and `"0"` that the key must not exist. `W/"41"` and `"41-gzip"` count as `"41"`,
        because proxies that compress make those of an ETag.
      schema: {type: string}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: With `*`, only if the key does not exist.
      schema: {type: string}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        The request ID, of 1 to 128 visible ASCII characters. A request that is sent again with the
        same ID takes effect only once.
      schema: {type: string}
    RequestId:
      name: Request-Id
      in: header
      description: >-
        The request ID, if there is no `Idempotency-Key`. A tracer's ID, such as `|4bf9.1.`, is
        ignored unless it is in quotes or comes with `Request-Base`.
      schema: {type: string}
    RequestBase:
      name: Request-Base
      in: header
      description: >-
        The `Fence-Revision` of any response from before you first sent the request. If the store has
        forgotten the request, a resend then gets `request_expired` instead of a second write. Send
        the same one in each retry.
      schema: {type: integer, format: int64}
    ChangeId:
      name: Change-Id
      in: header
      description: >-
        Any name. Writes of one author that follow each other with the same name are one change in a
        tree's history, and are rolled back together. It has no effect below level 3.
      schema: {type: string}
    ChangeNow:
      name: Change-Now
      in: header
      description: >-
        `true` gives this write to all consumers at once, past canaries and stages. It spreads no
        other write. It needs the right `rollout` on the folders of its keys, and cluster level 3. An
        acquire accepts it only with a `key` that has no lasting value. The response then has `now`.
      schema: {type: boolean}
    ChangeReason:
      name: Change-Reason
      in: header
      description: A note for the history, of at most 256 bytes.
      schema: {type: string}

  headers:
    Fence-Outcome:
      description: |
        What became of the request:

        - `applied`: it took effect.
        - `replayed`: it took effect earlier, and this is the response from then.
        - `refused`: the store refused it, and this copy changed nothing.
        - `not_applied`: it did not reach the store, and this copy changed nothing.
        - `unknown`: it may have taken effect, or still may.

        After `refused`, the body's `outcome` is `applied` if an earlier copy took effect.
      schema: {type: string, x-extensible-enum: [applied, replayed, refused, not_applied, unknown]}
    Fence-Proxied:
      description: On a refusal or a batch, says that a proxy may have sent the request twice.
      schema: {type: boolean}
    Fence-Revision:
      description: The revision of the write. On a read, the revision of the store.
      schema: {type: integer, format: int64}
    Fence-Store:
      description: >-
        The ID of the store. Revisions of different stores can't be compared. Any request may send
        this header back. Another store then refuses a read with `compacted`, and takes the
        `Request-Base` of a write for 0.
      schema: {type: string}
    Fence-Version:
      description: How often the key was written.
      schema: {type: integer, format: int64}
    Fence-Token:
      description: The token of the lock, or of the key's last write.
      schema: {type: integer, format: int64}
    Fence-Max-Token:
      description: Tokens below this one are refused.
      schema: {type: integer, format: int64}
    Fence-Age-Ms:
      description: On a stale read, the time since the node was last known to be current.
      schema: {type: integer, format: int64}
    Fence-Recipients:
      description: The public keys for which the node encrypts its backups, separated by commas. It is `lost` if the node has lost its only key file together with its data.
      schema: {type: string}
    Fence-Request-Window-Ms:
      description: For how much longer a resend of a recorded request does not run again.
      schema: {type: integer, format: int64}
    ETag:
      description: The revision of the key, in quotes.
      schema: {type: string}
    Last-Modified:
      description: >-
        When the value was written or restored, for tools that can't compare ETags. It is not a
        condition, so `If-Modified-Since` always gets the value, and `If-Unmodified-Since` is
        refused. Responses have `Cache-Control: no-store, no-transform`.

        It comes from the leader's clock, so it can go back if that clock does. A rollback is a
        write, and a restore counts as a write of all keys.

        It is rounded down to a second for the first minute, and up afterwards. So it changes once
        more after the last write, and a tool that polls also finds the second of two writes in one
        second.
      schema: {type: string}
    Idempotency-Key:
      description: The request ID. The node generates one if you send none.
      schema: {type: string}
    Idempotency-Replayed:
      description: Whether this is the response from an earlier send.
      schema: {type: boolean}
    Fencekv-Node:
      description: The name of the node that responded.
      schema: {type: string}
    Fencekv-Leader:
      description: The URL of the leader, if the node knows one.
      schema: {type: string}
    Retry-After:
      description: How many seconds to wait before you try again.
      schema: {type: integer, format: int64}
    WWW-Authenticate:
      description: With status 401, the kind of credential to send.
      schema: {type: string}
    Allow:
      description: With status 405, the methods of this path.
      schema: {type: string}
    Content-Disposition:
      description: A name for the file.
      schema: {type: string}
    Location:
      description: The path to go to.
      schema: {type: string}

  responses:
    ReadProblem:
      description: The read failed.
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
        WWW-Authenticate: {$ref: '#/components/headers/WWW-Authenticate'}
        Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
        Fence-Age-Ms: {$ref: '#/components/headers/Fence-Age-Ms'}
        Fence-Store: {$ref: '#/components/headers/Fence-Store'}
        Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
        Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
      x-codes:
        [invalid_request, unauthenticated, forbidden, removed_from_cluster, wrong_host,
         too_many_requests, internal, no_leader, not_ready, overloaded, compacted]
    WriteProblem:
      description: >-
        The request failed. This copy changed nothing, unless `outcome` is `unknown`. If there is
        the field `applied`, an earlier copy took effect.
      headers:
        Fence-Proxied: {$ref: '#/components/headers/Fence-Proxied'}
        Fence-Outcome: {$ref: '#/components/headers/Fence-Outcome'}
        Fence-Revision: {$ref: '#/components/headers/Fence-Revision'}
        Fence-Max-Token: {$ref: '#/components/headers/Fence-Max-Token'}
        Idempotency-Key: {$ref: '#/components/headers/Idempotency-Key'}
        Idempotency-Replayed: {$ref: '#/components/headers/Idempotency-Replayed'}
        Fence-Request-Window-Ms: {$ref: '#/components/headers/Fence-Request-Window-Ms'}
        Retry-After: {$ref: '#/components/headers/Retry-After'}
        WWW-Authenticate: {$ref: '#/components/headers/WWW-Authenticate'}
        Fence-Store: {$ref: '#/components/headers/Fence-Store'}
        Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
        Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
      x-codes:
        [invalid_request, unauthenticated, forbidden, removed_from_cluster, wrong_host,
         too_many_requests, internal, no_leader, not_ready, overloaded, outcome_unknown,
         cluster_conflict, too_large, unsupported_media, limit_exceeded, storage_low,
         request_mismatch, request_sealed, request_expired]
    Heartbeats:
      description: >-
        Only with `Prefer`: the node is still at work. The body has a newline for each interval, and
        then the real response with its status and headers.
      headers:
        Fence-Outcome: {$ref: '#/components/headers/Fence-Outcome'}
        Fence-Store: {$ref: '#/components/headers/Fence-Store'}
        Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
        Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
      content:
        message/http: {}
    NoOperation:
      description: The response to a path or method that is not described here.
      headers:
        Allow: {$ref: '#/components/headers/Allow'}
        Fence-Proxied: {$ref: '#/components/headers/Fence-Proxied'}
        Fence-Outcome: {$ref: '#/components/headers/Fence-Outcome'}
        Retry-After: {$ref: '#/components/headers/Retry-After'}
        Fence-Store: {$ref: '#/components/headers/Fence-Store'}
        Fencekv-Node: {$ref: '#/components/headers/Fencekv-Node'}
        Fencekv-Leader: {$ref: '#/components/headers/Fencekv-Leader'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
      x-codes: [route_not_found, method_not_allowed, wrong_host, overloaded]

  schemas:
    Receipt:
      description: Part of every response to an operation that took effect.
      type: object
      required: [outcome, replayed, revision, clockMs, node]
      properties:
        outcome: {type: string, x-extensible-enum: [applied]}
        replayed: {type: boolean, description: This is the response from an earlier send.}
        requestId: {type: string, description: Absent for a write with only a sequence number.}
        revision: {type: integer, format: int64}
        clockMs: {type: integer, format: int64, description: The cluster's own clock.}
        at: {type: string, format: date-time}
        node: {type: string, description: The node that responded.}
        now: {type: boolean, description: The node has honoured `Change-Now`.}

    Read:
      description: Part of every response to a read.
      type: object
      required: [storeRevision, clockMs, node]
      properties:
        storeRevision: {type: integer, format: int64, description: The revision that was read.}
        clockMs: {type: integer, format: int64, description: The cluster's own clock.}
        ageMs:
          type: integer
          format: int64
          description: On a stale read, the time since the node was last known to be current.
        node: {type: string, description: The node that responded.}

    Written:
      description: The response to a put or delete.
      allOf:
        - $ref: '#/components/schemas/Receipt'
        - type: object
          required: [key, version, created]
          properties:
            key: {type: string}
            version: {type: integer, format: int64, description: How often the key was written.}
            created: {type: boolean}
            deleted: {type: boolean}
            token: {type: integer, format: int64}
            maxToken:
              type: integer
              format: int64
              description: Tokens below this one are refused.
            warning:
              type: string
              description: Where a schema that was written can't do what it seems to. One on each line.

    WriteOnlyQuery:
      description: The keys to ask about.
      type: object
      required: [keys]
      properties:
        keys: {type: array, items: {type: string}, description: "1 to 4,000 keys."}
        valueBase64: {type: string, format: byte, description: A value to look for in the history of the only key.}

    WriteOnly:
      description: The keys that a schema marks as `writeOnly`.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [writeOnly]
          properties:
            writeOnly: {type: array, items: {type: string}}
            versions: {type: array, items: {type: integer, format: int64}, description: The earlier versions that have `valueBase64`.}
            shown:
              type: array
              items: {type: string}
              description: "The keys that a schema marks with `writeOnly: false`."
            passwords:
              type: array
              items: {type: string}
              description: >-
                The keys without a mark that look like passwords, by their name or by a kept value
                that the caller may read. Mask them, too.

    Value:
      description: A value in JSON. At most one of the fields is set, and readers must handle both.
      type: object
      properties:
        value: {type: string, description: The value as UTF-8 text.}
        valueBase64: {type: string, format: byte, description: Any bytes.}

    ValueMeta:
      description: One version of a key.
      type: object
      required: [revision, version, size]
      properties:
        revision: {type: integer, format: int64}
        version: {type: integer, format: int64, description: How often the key was written.}
        deleted: {type: boolean, description: This version is a delete.}
        leased: {type: boolean, description: 'The key expires, so it is not part of its tree.'}
        now: {type: boolean, description: It was written with `Change-Now`. Only an `Entry` says so.}
        expired: {type: boolean, description: This delete is an expiry. From cluster level 3 on.}
        kind: {type: string, description: As in `TxnOp`.}
        contentType: {type: string}
        size: {type: integer, format: int64, description: In bytes.}
        token: {type: integer, format: int64, description: The token of the write.}
        holder: {type: string, description: Who had that token.}
        requestId: {type: string}
        author: {type: string, description: The principal that sent the request.}
        person: {$ref: '#/components/schemas/Person'}
        reason: {type: string, description: The `Change-Reason` of the request.}
        at: {type: string, format: date-time}

    Entry:
      description: The latest version of a key, and the earlier ones that are kept.
      allOf:
        - $ref: '#/components/schemas/ValueMeta'
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [key, createRevision, history]
          properties:
            key: {type: string}
            createRevision: {type: integer, format: int64}
            maxToken:
              type: integer
              format: int64
              description: Tokens below this one are refused.
            enforcedBy: {$ref: '#/components/schemas/Enforcement'}
            history:
              type: array
              items: {$ref: '#/components/schemas/ValueMeta'}
              description: Newest first.
            lock: {type: string, description: The lock with whose lease the key ends.}
            remainingMs: {type: integer, format: int64, description: The time until that lease expires.}
            failedRollouts:
              type: object
              additionalProperties: {$ref: '#/components/schemas/FailedRollout'}
              description: By version.

    List:
      description: A page of keys in order.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [keys]
          properties:
            keys: {type: array, items: {$ref: '#/components/schemas/ListedKey'}}
            next:
              type: string
              description: Send it as `after` to get the next page. The last page has none.

    ListedKey:
      description: A key in a list. It has a value only if `values` was set.
      allOf:
        - $ref: '#/components/schemas/ValueMeta'
        - $ref: '#/components/schemas/Value'
        - type: object
          required: [key, createRevision]
          properties:
            key: {type: string}
            createRevision:
              type: integer
              format: int64
              description: 0 if the key was created again after the revision of the list.

    Txn:
      description: Operations on different keys. All of them take effect, or none.
      type: object
      required: [resource, ops]
      properties:
        resource: {type: string, description: The scope of the request ID.}
        tokens:
          type: array
          items: {type: integer, format: int64}
          description: The tokens of your locks. Each must be valid for one of the keys.
        ops: {type: array, items: {$ref: '#/components/schemas/TxnOp'}, maxItems: 4000}
        unchanged:
          type: array
          items: {$ref: '#/components/schemas/Unchanged'}
          maxItems: 16
          description: Conditions on whole trees. Without any, `ops` must not be empty.
        rollback:
          type: boolean
          description: >-
            It writes earlier values back, and may exceed a quota if each is the one from before its
            key's last change. It needs cluster level 3.
        trial: {$ref: '#/components/schemas/Trial'}

    Unchanged:
      description: No key under the prefix was written or deleted after a revision.
      type: object
      required: [prefix, since]
      properties:
        prefix: {type: string, description: It ends in a slash.}
        since: {type: integer, format: int64, description: A revision at which you read the tree.}
        ignoreLeased:
          type: boolean
          description: Leave out the keys that expire. It needs cluster level 3.

    TxnOp:
      description: >-
        An operation with at most one condition. A put needs a value, and a check needs a condition.
      allOf:
        - $ref: '#/components/schemas/Value'
        - type: object
          required: [op, key]
          properties:
            op: {type: string, enum: [put, delete, check]}
            key: {type: string}
            ifRevision:
              type: integer
              format: int64
              description: The key must be at this revision. 0 means that it must not exist.
            ifExists: {type: boolean, description: Whether the key must exist.}
            contentType: {type: string}
            kind:
              type: string
              description: >-
                What the value is in the document of its tree: `string`, `number`, `boolean`, `date`
                or `json`. `/1` after it says that the last slash of the key is part of a name, `/2`
                the one before. It needs cluster level 3. From level 4 on, a put without it
                keeps the type of its key if the text fits.

    TxnResult:
      description: "`Refusals` with `dry-run`, otherwise `Committed`."
      oneOf:
        - $ref: '#/components/schemas/Committed'
        - $ref: '#/components/schemas/Refusals'

    Committed:
      description: The response to a transaction. All its writes have the same revision.
      allOf:
        - $ref: '#/components/schemas/Receipt'
        - type: object
          required: [resource, versions]
          properties:
            resource: {type: string}
            versions:
              type: array
              items: {type: integer, format: int64}
              description: One for each operation, and 0 for a check.
            warning: {type: string, description: The same as for a put.}

    Changes:
      description: A page of the changes of a tree, newest first.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [changes, complete, completeFrom]
          properties:
            changes: {type: array, items: {$ref: '#/components/schemas/TreeChange'}}
            next:
              type: integer
              format: int64
              description: Send it as `before` to get the next page. The last page has none.
            complete:
              type: boolean
              description: The store still has all changes that `since` and `after` ask for.
            completeFrom:
              type: integer
              format: int64
              description: The whole tree is known at this revision and all later ones.
            completeFromAt: {type: string, format: date-time}
            restored:
              type: integer
              format: int64
              description: The revision of the newest restore in that range. It may have changed any key.
            restoredAt: {type: string, format: date-time}

    TreeChange:
      description: >-
        What one revision did to a tree, or all revisions of a change in parts. The other fields are
        then those of the last part.
      type: object
      required: [revision, author, keys]
      properties:
        revision: {type: integer, format: int64}
        at: {type: string, format: date-time}
        author: {type: string}
        person: {$ref: '#/components/schemas/Person'}
        reason: {type: string}
        token: {type: integer, format: int64, description: The token that wrote the first key.}
        holder: {type: string}
        requestId: {type: string}
        rollback:
          type: boolean
          description: >-
            It has returned a tree to an earlier revision. For a change from before level 3, only its
            reason says so.
        now: {type: boolean, description: It was written with `Change-Now`.}
        partial:
          type: boolean
          description: Keys may be missing, and an `update` may have been an `add`.
        keys: {type: array, items: {$ref: '#/components/schemas/ChangedKey'}}
        parts: {type: integer, format: int64, description: Only for a change in parts.}
        firstRevision: {type: integer, format: int64, description: That of the first part.}
        moreKeys:
          type: object
          additionalProperties: {type: integer, format: int64}
          description: By action, how many are left out of `keys` after the first 10,000.

    ChangedKey:
      description: One key of a change.
      type: object
      required: [key, action, version]
      properties:
        key: {type: string}
        action: {type: string, x-extensible-enum: [add, update, delete]}
        version: {type: integer, format: int64}

    Diff:
      description: A page of the keys that differ between two revisions, in order.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [keys, from, to]
          properties:
            keys: {type: array, items: {$ref: '#/components/schemas/KeyDiff'}}
            from: {type: integer, format: int64}
            to: {type: integer, format: int64}
            next:
              type: string
              description: Send it as `after` to get the next page. The last page has none.

    KeyDiff:
      description: How one key differs. An `add` has no `old`, and a `delete` no `new`.
      type: object
      required: [key, action]
      properties:
        key: {type: string}
        action: {type: string, x-extensible-enum: [add, update, delete]}
        old: {$ref: '#/components/schemas/KeyVersion'}
        new: {$ref: '#/components/schemas/KeyVersion'}
        failedRollout: {$ref: '#/components/schemas/FailedRollout'}

    FailedRollout:
      description: >-
        Says that the latest rollout of a value or a delete did not succeed. A `KeyDiff` has it only
        in the plan of a rollback, for the state that the key would get.
      type: object
      required: [phase, revision]
      properties:
        phase: {type: string, x-extensible-enum: [rolled-back, superseded]}
        revision: {type: integer, format: int64, description: At which the rollout wrote the key.}
        at: {type: string, format: date-time}

    KeyVersion:
      description: One version of a key. It has a value only if `values` was set.
      allOf:
        - $ref: '#/components/schemas/ValueMeta'
        - $ref: '#/components/schemas/Value'

    Rollback:
      description: A request to return a tree to an earlier revision.
      type: object
      properties:
        to:
          type: integer
          format: int64
          description: >-
            Without it, the last change is rolled back. A revision that would delete all keys of the
            tree gets `invalid_request`, unless it is the one just before the last change, or the
            `previous` of a stuck rollout. It is required if the last change is a rollback itself, and if
            other changes lie between the parts of the last one.
        only:
          type: array
          items: {type: integer, format: int64}
          description: >-
            Instead of `to`: roll back just these revisions' changes, at most 100, with all their
            parts. It gets `revision_mismatch` if a later change has written one of their keys, unless
            that key has its old value again.
        ifUnchangedSince:
          type: integer
          format: int64
          description: Only if no key of the tree was written or deleted after this revision.
        tokens:
          type: array
          items: {type: integer, format: int64}
          description: The tokens of your locks. Each must be valid in the tree.

    RollbackResult:
      description: "`RollbackPlan` with `dry-run`, otherwise `Committed`."
      oneOf:
        - $ref: '#/components/schemas/Committed'
        - $ref: '#/components/schemas/RollbackPlan'

    RollbackPlan:
      description: What a rollback would change, and why it would be refused.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [keys, dryRun, to, refusals]
          properties:
            keys: {type: array, items: {$ref: '#/components/schemas/KeyDiff'}}
            dryRun: {type: boolean}
            to: {type: integer, format: int64}
            refusals: {type: array, items: {$ref: '#/components/schemas/Problem'}}
            parts: {type: integer, format: int64, description: Only for a rollback in parts.}
            resumes: {type: boolean, description: It finishes a rollback that was interrupted.}

    Policies:
      description: Policies in order of prefix.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [policies]
          properties:
            policies: {type: array, items: {$ref: '#/components/schemas/Policy'}}

    Policy:
      description: The retention and the quota of a prefix, with what its keys use.
      type: object
      required: [prefix, bytes, keys, historyBytes]
      properties:
        prefix: {type: string}
        retentionMs: {type: integer, format: int64}
        maxBytes: {type: integer, format: int64}
        maxKeys: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        keys: {type: integer, format: int64}
        historyBytes:
          type: integer
          format: int64
          description: The part of `bytes` that is not for current values.
        lockBytes:
          type: integer
          format: int64
          description: What locks, fences and waiters use. Absent if that is 0, or without a quota.
        rolloutBytes:
          type: integer
          format: int64
          description: Size of its keys and locks under `rollouts/`. At `maxLockBytes`, new reports are refused.
        maxLockBytes:
          type: integer
          format: int64
          description: The limit of `lockBytes`, at which new names can't be locked, and nobody can wait with a value. It follows from the quota.

    PolicyChange:
      description: The settings of a policy. In a request, 0 turns one off, and an absent one stays.
      type: object
      properties:
        retentionMs: {type: integer, format: int64, description: How long all changes are kept.}
        maxBytes: {type: integer, format: int64}
        maxKeys: {type: integer, format: int64}

    BatchLine:
      description: One line of a batch. `op` is `put` or `delete`.
      allOf:
        - $ref: '#/components/schemas/TxnOp'
        - type: object
          properties:
            token: {type: integer, format: int64, description: The same as `Fence-Token`.}
            sequence: {type: integer, format: int64, description: The same as `Fence-Sequence`.}

    BatchResult:
      description: The status and the body that a line of a batch would get as a single request.
      type: object
      required: [line, status, answer]
      properties:
        line: {type: integer, format: int64, description: Lines are counted from 1.}
        status: {type: integer, format: int64}
        answer:
          type: object
          description: A `Written` if the status is 200 or 201, and otherwise a `Problem`.

    Refusals:
      description: Why a transaction would be refused now.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [dryRun, refusals]
          properties:
            dryRun: {type: boolean}
            refusals:
              type: array
              items: {$ref: '#/components/schemas/Problem'}
              description: At most 100. If there are none, it would be applied.
            kinds:
              type: object
              additionalProperties: {type: string}
              description: >-
                The kinds that schemas would choose, by key. A key that the transaction doesn't write
                is older than its schema, and gets that kind with its next write.
            trial: {$ref: '#/components/schemas/Trial'}
            trees:
              type: array
              items: {type: string}
              description: >-
                With `trial`, the trees with a schema that the part writes to. Their check holds only
                if no other part does.

    Trial:
      description: >-
        Joins the dry runs of the parts of a change, so that limits apply to their sum. Send the
        `trial` of each response with the next part. The parts must write different keys.
      type: object
      properties:
        extraBytes:
          type: integer
          format: int64
          description: The length of the parts' request IDs. Without tokens, add that of the holder.
        storeBytes: {type: integer, format: int64, description: What the parts so far add.}
        quotas:
          type: object
          additionalProperties: {$ref: '#/components/schemas/Growth'}
          description: By prefix.

    Growth:
      description: What the parts so far add under a quota.
      type: object
      required: [keys, bytes]
      properties:
        keys: {type: integer, format: int64}
        bytes: {type: integer, format: int64}

    WatchEvent:
      description: One event of a watch.
      type: object
      required: [type, revision]
      properties:
        type: {type: string, x-extensible-enum: [change, bookmark, end]}
        revision:
          type: integer
          format: int64
          description: You have all changes up to here. Send it as `after` to continue at any node.
        changes: {type: array, items: {$ref: '#/components/schemas/WatchedKey'}}
        code: {$ref: '#/components/schemas/Code', description: Why the watch ended.}
        detail: {type: string}

    WatchedKey:
      description: A key that was written or deleted. A deleted key has no value.
      allOf:
        - $ref: '#/components/schemas/ValueMeta'
        - $ref: '#/components/schemas/Value'
        - type: object
          required: [key]
          properties:
            key: {type: string}

    Acquire:
      description: A request for a lock.
      type: object
      required: [holder, ttlMs]
      properties:
        holder: {type: string, description: "A name for people, of 1 to 256 bytes."}
        ttlMs:
          type: integer
          format: int64
          minimum: 1000
          maximum: 86400000
          description: The length of the lease.
        waitMs:
          type: integer
          format: int64
          maximum: 86400000
          description: How long to wait if the lock is held.
        fence:
          type: string
          enum: [issue, write]
          description: >-
            What makes earlier tokens stale. With `issue`, the default, the new lock does. With
            `write`, the first write with the new token does.
        ifToken:
          type: integer
          format: int64
          description: Only if nobody else has had the lock since this token. Not with `waitMs`.
        delegates:
          type: array
          items: {type: string}
          description: Up to eight other principals who may use the token and the lease.
        slots:
          type: integer
          format: int64
          maximum: 1024
          description: >-
            Takes the lowest free one of so many locks under the prefix: `0/`, `1/` and so on.
            `resource` in the response names it.
        key:
          type: string
          description: >-
            A key under the lock. The grant writes it, and the end of the lease deletes it. With
            `slots` it is the name in the slot. By default it is the resource, if there is a value.
            It needs the mode `issue`.
        value: {type: string, description: The value of the key as text.}
        valueBase64: {type: string, format: byte, description: The value of the key as bytes.}
        contentType: {type: string}
        ifRevision:
          type: integer
          format: int64
          description: The key must be at this revision, or with 0 not exist. Not with `waitMs` or `slots`.
        ifExists: {type: boolean, description: Whether the key must exist. Not with `waitMs` or `slots`.}
        replace:
          type: boolean
          description: >-
            Writes a key with a TTL, as `fencekv put --ttl` does. The key must be the resource. From
            cluster level 3 on it takes no lock, and the same value again only resets the time. A
            retry succeeds even if the key is gone by then, with an empty `leaseId`. From level 4
            on, one with `ifRevision` always writes, and gets a new revision and token.

    Granted:
      description: The response to an acquire.
      allOf:
        - $ref: '#/components/schemas/Receipt'
        - type: object
          required: [resource, holder, token, leaseId, ttlMs, remainingMs, fence, maxToken]
          properties:
            resource: {type: string}
            holder: {type: string}
            token:
              type: integer
              format: int64
              description: Send it as `Fence-Token` with each write.
            leaseId:
              type: string
              description: Renews and releases the lock. No other response has it.
            ttlMs: {type: integer, format: int64, description: The length of the lease.}
            remainingMs: {type: integer, format: int64, description: The time until the lease expires.}
            fence: {type: string, x-extensible-enum: [issue, write]}
            maxToken:
              type: integer
              format: int64
              description: Tokens below this one are refused.
            continuity: {type: boolean, description: The lock was taken with `ifToken`.}
            keyPending:
              type: boolean
              description: >-
                The key is not written yet. Renew the lease at once, which writes it. Only for a
                request with `Prefer: confirm-grant`.

    Renew:
      description: A request to extend a lease.
      type: object
      required: [leaseId]
      properties:
        leaseId: {type: string}
        ttlMs:
          type: integer
          format: int64
          description: Without it, the lease keeps its length.

    Renewed:
      description: The response to a renewal.
      allOf:
        - $ref: '#/components/schemas/Receipt'
        - type: object
          required: [resource, token, ttlMs, remainingMs]
          properties:
            resource: {type: string}
            holder: {type: string}
            token: {type: integer, format: int64}
            ttlMs: {type: integer, format: int64, description: The length of the lease.}
            remainingMs: {type: integer, format: int64, description: The time until the lease expires.}
            maxToken:
              type: integer
              format: int64
              description: Tokens below this one are refused.

    Release:
      description: A request to end a lease.
      type: object
      required: [leaseId]
      properties:
        leaseId: {type: string}

    Changed:
      description: The response to the other operations on a lock, key or prefix.
      allOf:
        - $ref: '#/components/schemas/Receipt'
        - type: object
          required: [resource, code]
          properties:
            resource: {type: string}
            code:
              type: string
              x-extensible-enum: [released, revoked, required, touched, reported, erased, policy_set]
            holder: {type: string}
            token: {type: integer, format: int64}
            maxToken:
              type: integer
              format: int64
              description: Tokens below this one are refused.

    Locks:
      description: A page of locks in order of resource.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [locks]
          properties:
            locks: {type: array, items: {$ref: '#/components/schemas/Lock'}}
            next:
              type: string
              description: Send it as `after` to get the next page. The last page has none.

    Lock:
      description: The lock of a resource.
      type: object
      required: [resource, held, issued, maxToken, waiting]
      properties:
        resource: {type: string}
        held: {type: boolean}
        holder: {type: string}
        token: {type: integer, format: int64}
        fence: {type: string, x-extensible-enum: [issue, write]}
        ttlMs: {type: integer, format: int64, description: The length of the lease.}
        remainingMs: {type: integer, format: int64, description: The time until the lease expires.}
        grantedAt: {type: string, format: date-time}
        issued: {type: integer, format: int64, description: The newest token of the resource.}
        maxToken: {type: integer, format: int64, description: Tokens below this one are refused.}
        enforcedBy: {$ref: '#/components/schemas/Enforcement'}
        required: {type: boolean, description: Writes need a token even if nobody locks it.}
        waiting: {type: integer, format: int64, description: The length of the queue.}
        key: {type: string, description: The key that is deleted when the lease ends.}

    LockDetail:
      description: A lock with its tokens, queue and refusals.
      allOf:
        - $ref: '#/components/schemas/Lock'
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [tokens, points, waiters, refusals]
          properties:
            tokens:
              type: array
              items: {$ref: '#/components/schemas/IssuedToken'}
              description: Those that are not below `maxToken`.
            points: {type: array, items: {$ref: '#/components/schemas/Point'}}
            waiters:
              type: array
              items: {$ref: '#/components/schemas/Waiter'}
              description: The next one first, at most 1,000.
            refusals:
              type: array
              items: {$ref: '#/components/schemas/Decision'}
              description: Newest first, at most 20.

    IssuedToken:
      description: A token that the store still knows.
      type: object
      required: [token]
      properties:
        token: {type: integer, format: int64}
        holder: {type: string}
        retired: {type: boolean, description: "It is refused, because its lock was released."}

    Point:
      description: Another store that compares the tokens itself.
      type: object
      required: [point, token, revision, at]
      properties:
        point: {type: string}
        token: {type: integer, format: int64, description: The highest that it has reported.}
        revision: {type: integer, format: int64}
        at: {type: string, format: date-time}

    Waiter:
      description: An acquire in the queue of a lock.
      type: object
      required: [holder, ttlMs, remainingMs, fence]
      properties:
        holder: {type: string}
        ttlMs: {type: integer, format: int64, description: The length of the lease.}
        remainingMs: {type: integer, format: int64, description: The time until the wait is over.}
        fence: {type: string, x-extensible-enum: [issue, write]}
        node: {type: string, description: The node that the caller is connected to.}

    Fenced:
      description: Whether a write to a key needs a token.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [fenced]
          properties:
            fenced: {type: boolean}
            required: {type: boolean, description: A `require` covers the key.}

    Problem:
      description: An error, as in RFC 9457.
      allOf:
        - $ref: '#/components/schemas/Facts'
        - type: object
          required: [type, title, status, detail, code, outcome, node]
          properties:
            type: {type: string, description: "The path of a page about the code, on every node."}
            title: {type: string}
            status: {type: integer, format: int64}
            detail: {type: string, description: An explanation for people.}
            code: {$ref: '#/components/schemas/Code'}
            outcome:
              type: string
              x-extensible-enum: [not_applied, unknown, applied]
              description: >-
                With `unknown`, the request may have taken effect, or still may. With `applied`, this
                copy was refused, but an earlier one took effect. The field `applied` says when.
            replayed:
              type: boolean
              description: An earlier send with this request ID got this refusal. The facts are those of that time.
            field: {type: string, description: The part of the request that is wrong.}
            node: {type: string, description: The node that responded.}

    Code:
      description: What went wrong. Each node explains a code at `/problems/{code}`.
      type: string
      x-extensible-enum:
        # Generated by go generate ./httpapi, from httpapi/wire/codes.yaml.
        - invalid_request
        - unauthenticated
        - forbidden
        - token_not_yours
        - key_not_found
        - lock_not_found
        - member_not_found
        - request_not_found
        - route_not_found
        - method_not_allowed
        - cluster_conflict
        - limit_exceeded
        - not_holder
        - request_sealed
        - restore_conflict
        - sequence_gap
        - sequence_passed
        - stale_owner
        - token_retired
        - lock_changed
        - compacted
        - removed_from_cluster
        - request_expired
        - revision_mismatch
        - too_large
        - unsupported_media
        - wrong_host
        - image_damaged
        - image_newer
        - request_mismatch
        - schema_invalid
        - schema_violation
        - token_not_issued
        - lock_held
        - provider_unavailable
        - token_required
        - too_many_requests
        - internal
        - no_leader
        - not_ready
        - overloaded
        - schema_changed
        - slow_reader
        - outcome_unknown
        - storage_low
        # End of the generated lines.

    Facts:
      description: The reasons for a decision. Each is absent if it doesn't apply.
      type: object
      properties:
        resource:
          type: string
          description: The key, or the resource of the lock or transaction.
        key: {type: string, description: "The key or lock concerned, if it is not `resource`."}
        token:
          type: integer
          format: int64
          description: The token of the request or the new lock.
        maxToken: {type: integer, format: int64, description: Tokens below this one are refused.}
        enforcedBy: {$ref: '#/components/schemas/Enforcement'}
        issued: {type: integer, format: int64, description: The newest token of the resource.}
        keys:
          type: array
          items: {type: string}
          description: The keys whose values are no longer kept, at most 100.
        etag:
          type: string
          description: The layers form no document. Send this as `If-None-Match` to wait for a change.
        store: {type: string, description: 'With `etag`, as in `Config`.'}
        held:
          type: array
          items: {type: integer, format: int64}
          description: With `etag`, as in `Config`.
        issuedFor:
          type: string
          description: The resource of the token, if it does not cover the key.
        requestId: {type: string}
        applied: {$ref: '#/components/schemas/AppliedAt'}
        failedOp:
          type: integer
          format: int64
          description: The index of the operation that made the transaction fail.
        holder: {type: string}
        fence: {type: string, x-extensible-enum: [issue, write]}
        ttlMs: {type: integer, format: int64, description: The length of the lease.}
        rollout: {type: string, description: "The prefix of the rollout for which the lock is held, if you may read it."}
        remainingMs:
          type: integer
          format: int64
          description: The time until the lease or the wait expires.
        ahead: {type: integer, format: int64, description: How many callers wait before this one.}
        continuity: {type: boolean, description: The lock was taken with `ifToken`.}
        currentRevision:
          type: integer
          format: int64
          description: The revision of the key at the refusal, or 0 if it did not exist.
        expectedSequence: {type: integer, format: int64, description: The next sequence number.}
        horizon:
          type: integer
          format: int64
          description: Requests from before this revision may be forgotten.
        limit: {type: string, description: The name of the limit that was reached.}
        bound: {type: integer, format: int64, description: The value of that limit.}
        schema: {type: string, description: The key of the JSON Schema.}
        schemaRevision: {type: integer, format: int64}
        violations: {type: array, items: {$ref: '#/components/schemas/Violation'}}
        restored: {$ref: '#/components/schemas/Restoration'}
        version: {type: integer, format: int64, description: How often the key was written.}
        revision:
          type: integer
          format: int64
          description: The revision of the change. For a refusal, that of the store.
        clockMs: {type: integer, format: int64, description: The cluster's own clock.}
        at: {type: string, format: date-time}

    Enforcement:
      description: Why tokens below `maxToken` are refused.
      type: object
      required: [resource, token, revision, cause]
      properties:
        resource: {type: string, description: "The lock, which may cover the key."}
        holder: {type: string}
        token: {type: integer, format: int64}
        at: {type: string, format: date-time}
        revision: {type: integer, format: int64}
        cause: {type: string, x-extensible-enum: [issue, write, revoke, displace, restore]}

    AppliedAt:
      description: An earlier copy of a refused request took effect.
      type: object
      required: [revision]
      properties:
        revision: {type: integer, format: int64}
        version: {type: integer, format: int64, description: How often the key was written.}
        token: {type: integer, format: int64}

    Violation:
      description: A rule of a JSON Schema that a value breaks.
      type: object
      required: [at, rule, message]
      properties:
        at: {type: string, description: A JSON pointer into the value.}
        rule: {type: string, description: A JSON pointer into the schema.}
        message: {type: string}
        key:
          type: string
          description: For a tree schema, the key or folder that breaks the rule. It may not exist.

    Fate:
      description: What became of a request.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [scope, requestId, state]
          properties:
            scope: {type: string}
            requestId: {type: string}
            state:
              type: string
              x-extensible-enum: [applied, refused, sealed, unknown, waiting]
              description: >-
                A `sealed` request never takes effect. An `unknown` one is sealed, but may have
                taken effect earlier.
            op: {type: string}
            code: {$ref: '#/components/schemas/Code', description: Why it was refused.}
            revision: {type: integer, format: int64}
            version: {type: integer, format: int64, description: How often the key was written.}
            created: {type: boolean}
            token: {type: integer, format: int64}
            holder: {type: string}
            author: {type: string, description: The principal that sent the request.}
            person: {$ref: '#/components/schemas/Person'}
            key: {type: string}
            currentRevision:
              type: integer
              format: int64
              description: The revision of the key at the refusal, or 0 if it did not exist.
            remainingMs:
              type: integer
              format: int64
              description: The time until the record may be dropped, or the wait is over.

    Decisions:
      description: A page of the evidence log, newest first unless `order` is `asc`.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [decisions, newest]
          properties:
            decisions: {type: array, items: {$ref: '#/components/schemas/Decision'}}
            next:
              type: integer
              format: int64
              description: >-
                Send it as `before` to get the next page, or as `after` with `order=asc`. The last
                page has none.
            newest:
              type: integer
              format: int64
              description: The highest `seq` of the log. Send it as `after` to poll.
            missed:
              type: integer
              format: int64
              description: >-
                With `after`, how many entries in the range of this page are no longer kept, whether
                or not they would have matched. The numbers that a restore skips count, too.

    Decision:
      description: A refusal, an event of a lock, or a change by an administrator.
      allOf:
        - $ref: '#/components/schemas/Facts'
        - type: object
          required: [seq, index, op, code, outcome]
          properties:
            seq:
              type: integer
              format: int64
              description: Rises by one with each entry, and jumps at a restore.
            index: {type: integer, format: int64, description: The position in the Raft log.}
            op: {type: string}
            code: {type: string, description: "An error code, or an event such as `granted`."}
            outcome: {type: string, x-extensible-enum: [applied, refused]}
            write:
              type: boolean
              description: The operation changes keys or fences, so `token` is the one that the caller sent.
            late:
              type: boolean
              description: A write was refused, because its token was not valid for the key.
            author: {type: string, description: The principal that sent the request.}
            person: {$ref: '#/components/schemas/Person'}
            reason: {type: string, description: The `Change-Reason` of the request.}
            names:
              type: array
              items: {type: string}
              description: >-
                The principals, credentials or members that changed. For a node that joins, also the
                ID of its join secret. Only callers with the right `access` see who changed which
                principals.

    Rollouts:
      description: The latest rollout of each prefix.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [rollouts, more]
          properties:
            rollouts: {type: array, items: {$ref: '#/components/schemas/Rollout'}}
            more: {type: integer, format: int64, description: How many are beyond the limit.}
            trees:
              type: array
              items: {$ref: '#/components/schemas/FollowedTree'}
              description: The prefixes with consumers or an unfinished rollout, the worst first.
            moreTrees: {type: integer, format: int64, description: How many are beyond the limit.}
            causes:
              type: array
              items: {$ref: '#/components/schemas/Cause'}
              description: Why consumers of these trees have refused or are lost. At most 100.
            advice:
              type: array
              items: {$ref: '#/components/schemas/Advice'}
              description: What to do about the `causes`.
            unseen:
              type: array
              items: {$ref: '#/components/schemas/UnseenConsumer'}
              description: At most 100. They change no state or count.
            moreUnseen: {type: integer, format: int64, description: How many are left out.}

    EndRollout:
      type: object
      required: [token]
      properties:
        token: {type: integer, format: int64, description: Of the rollout to end.}
        holder: {type: string, description: Names the caller if there is no access control.}
        callerToken:
          type: integer
          format: int64
          description: >-
            The token of a caller who holds the lock of the resource. The node then takes or revokes no
            lock, and needs neither `lock` nor `admin`.

    FollowedTree:
      type: object
      description: How the consumers that name a prefix are doing.
      required: [prefix, state, revision, counts]
      properties:
        prefix: {type: string}
        state: {type: string, description: Of its newest change.}
        revision: {type: integer, format: int64}
        counts: {$ref: '#/components/schemas/ConsumerCounts'}
        change: {$ref: '#/components/schemas/LatestChange'}
        refusal: {$ref: '#/components/schemas/Consumer'}
        untested: {$ref: '#/components/schemas/Untested'}
        cures: {type: boolean, description: As in the status of the prefix.}
        failingChecks: {$ref: '#/components/schemas/FailingChecks'}
        heldBack: {$ref: '#/components/schemas/HeldBack'}
        canaries:
          type: array
          items: {$ref: '#/components/schemas/Canary'}
          description: As in the status of the prefix.
        continuedBy: {type: string, description: As in its rollout.}
        advice:
          type: array
          items: {$ref: '#/components/schemas/Advice'}
          description: As in the status of the prefix, without the lines about causes.

    Untested:
      type: object
      description: >-
        Why an unfinished rollout can neither continue nor be undone. A pipeline that sees it stops.
        It is absent if a consumer fails and the rollout is to blame.
      required: [case, why]
      properties:
        case: {type: string, x-extensible-enum: [outage, earlier-failure, relapse]}
        why: {type: string, description: As a clause for people.}
        over: {type: boolean, description: "The rollout is stuck for this reason, which no longer holds."}

    SickService:
      type: object
      description: A service in which consumers fail their health check, and none passes it.
      required: [name, sick]
      properties:
        name: {type: string, description: Of one of those consumers.}
        sick: {type: integer, format: int64, description: How many there are.}

    HeldBack:
      type: object
      description: >-
        Compares the consumers that stages hold back with those that have the change. It is absent
        unless a consumer that is held back works.
      required: [working]
      properties:
        working: {type: integer, format: int64, description: "Of those that are waiting: they are healthy with the previous values."}
        sickCanaries:
          type: integer
          format: int64
          description: >-
            The consumers that fail their health check with the change of a stuck rollout, in services
            where none passes with the change, and one passes without it.
        lasting:
          type: boolean
          description: That has been so for longer than health checks take to notice the end of an outage.

    Canary:
      type: object
      description: >-
        A consumer that tries writes for its service. The others keep the released values until it
        passes. To release the writes yourself, put `revision` as text into the key `rollouts/` +
        `prefix` + `@accepted`. That releases all earlier writes under the prefix too, and the node
        doesn't refuse it. So look at `failedKeys` and `overFailure` first.
      required: [name, state, waiting]
      properties:
        name: {type: string}
        state:
          type: string
          description: >-
            `waiting` until it has begun, and then `trying`, also while its first checks fail. It is
            `refused` once it has refused the keys or is sick, and `lost` if it has ended before it
            passed.
        failing: {type: boolean, description: "A check has failed, it refuses the keys, or it is lost."}
        failure: {type: string, description: A clause after its name. It lacks the details that you may not read.}
        second: {type: boolean, description: "It tries later writes, without those with which the first canary fails."}
        waiting: {type: integer, format: int64, description: How many other consumers of its service wait for it.}
        prefix: {type: string, description: It has the newest write in `keys`. Absent if you may not read it.}
        revision: {type: integer, format: int64, description: Of that write or restore. Absent with `prefix`.}
        restored: {type: boolean, description: They also wait because of a restore.}
        failedKeys:
          type: array
          description: >-
            The failed keys of any service that an accept of `prefix` and `revision` would release.
            There are at most 20.
          items: {type: string}
        moreFailedKeys: {type: integer, format: int64, description: How many keys `failedKeys` leaves out.}
        overFailure:
          type: boolean
          description: >-
            That accept would also release an earlier write that has failed. It is then not advised,
            and the command refuses it.
        keys:
          type: array
          description: >-
            The keys that it tries. Once it fails, they are those with which the failure began. There
            are at most 20, and only those that you may read.
          items: {$ref: "#/components/schemas/CanaryKey"}
        moreKeys: {type: integer, format: int64, description: How many keys are left out.}
        undo:
          type: array
          description: >-
            The rollbacks that lead to the released values, and change no other key. All are needed.
            Canaries with a key or a write in common have the same advice.
          items: {$ref: "#/components/schemas/Undo"}
        undoKeys:
          type: array
          description: Replaces `undo` if the keys must go back one by one. There are at most 20.
          items: {$ref: "#/components/schemas/KeyUndo"}
        moreUndoKeys: {type: integer, format: int64, description: How many keys `undoKeys` leaves out.}
        noUndo: {type: string, description: "Why neither is advised, as a clause for people."}

    KeyUndo:
      type: object
      description: Says what one key must go back to.
      required: [key, version]
      properties:
        key: {type: string}
        version: {type: integer, format: int64, description: "The version to write again, or 0 if the key must be deleted."}
        gone: {type: boolean, description: "The store has lost that version, so the key needs a new value."}

    CanaryKey:
      type: object
      description: A key whose newest value is not released.
      required: [key, writes, released]
      properties:
        key: {type: string}
        writes:
          type: array
          description: >-
            The revisions of its writes that are not released, the oldest first, and at most the
            newest 64.
          items: {type: integer, format: int64}
        released: {type: integer, format: int64, description: "The version of the released value, or 0 if the key doesn't exist for the other consumers."}
        gone: {type: boolean, description: The store no longer has the released value.}
        deleted: {type: boolean, description: "The newest write has deleted the key, or has given it a TTL."}

    Flapping:
      type: object
      description: >-
        The consumers that have tried the change of an unfinished rollout, and are healthy although
        three of their health checks have failed since.
      required: [consumers, name]
      properties:
        consumers: {type: integer, format: int64}
        name: {type: string, description: Of the first.}
        checkFailure: {type: string, description: "Of that one, or `(hidden)` if you may not read it."}
        hiddenIn: {type: string, description: The right `read` on this prefix shows a hidden `checkFailure`.}

    FailingChecks:
      type: object
      description: >-
        The consumers that are trying the newest keys, and have failed a health check with them.
        They are not sick yet, and may only be warming up.
      required: [consumers, name]
      properties:
        consumers: {type: integer, format: int64}
        name: {type: string, description: Of the first.}
        checkFailure: {type: string, description: "Of that one, or `(hidden)` if you may not read it."}
        hiddenIn: {type: string, description: The right `read` on this prefix shows a hidden `checkFailure`.}

    LatestChange:
      type: object
      description: The newest change of a tree, whoever has made it.
      required: [state, revision, at, rollout]
      properties:
        state:
          type: string
          description: >-
            The state of the prefix. But it is `stuck` if a consumer lags, and `rolling` while a
            rollout bakes.
        revision: {type: integer, format: int64}
        at: {type: string, format: date-time}
        author: {type: string}
        person: {$ref: '#/components/schemas/Person'}
        holder: {type: string}
        reason: {type: string}
        rollout: {type: boolean, description: The latest rollout has made it.}
        restoredAt:
          type: string
          format: date-time
          description: The time of a restore after the change. That may have removed later changes.
        suspect: {$ref: "#/components/schemas/SuspectChange"}

    SuspectChange:
      type: object
      description: >-
        A change that a failing consumer has taken. A `LatestChange` has the first one if that is not
        the newest, without the fields from `keys` on. Roll back automatically only what the `undo`
        of a `Cause` says.
      required: [revision, at]
      properties:
        prefix: {type: string, description: That the consumer follows. Only in a `Cause`.}
        revision: {type: integer, format: int64}
        at: {type: string, format: date-time}
        author: {type: string}
        person: {$ref: '#/components/schemas/Person'}
        holder: {type: string}
        reason: {type: string}
        keys: {type: array, items: {type: string}, description: "Those in the layers of the service, at most three."}
        moreKeys: {type: integer, format: int64, description: How many are left out.}
        failing: {type: integer, format: int64, description: "The consumers of the service that have taken it, and fail."}
        working: {type: integer, format: int64, description: Those that work with it.}
        undo:
          type: array
          items: {$ref: '#/components/schemas/Undo'}
          description: >-
            The rollbacks that would take it back, with the later listed changes of its keys. This is
            no advice. It is absent if the change was replaced since, or if it has a `rollout` to abort.
        rollout: {$ref: '#/components/schemas/RolloutRef'}

    Cause:
      type: object
      description: >-
        A service whose consumers fail. It has `undo`, or a `rollout` to abort, only if a canary or a
        rollout has shown that a change is at fault. Otherwise it has `noUndo`.
      required: [found, prefix, consumers, first]
      properties:
        found: {type: boolean, description: The suspects are to blame. Otherwise they are only candidates.}
        prefix: {type: string, description: "Of the first suspect if it is found, otherwise one that `first` follows."}
        suspects:
          type: array
          items: {$ref: '#/components/schemas/SuspectChange'}
          description: >-
            The changes that the failing consumers have taken since they last stayed healthy for two
            minutes. It has the newest ten, the oldest first. With `found`, it has only those to blame.
        others:
          type: array
          items: {$ref: '#/components/schemas/SuspectChange'}
          description: >-
            With `found`, the rest of those changes. Without any `suspects`, the last change before
            the consumers stayed healthy, unless one of them works with it.
        consumers: {type: integer, format: int64, description: "How many of the service fail, also if they are `waiting` or `trying`."}
        working: {type: integer, format: int64, description: How many of the service work.}
        crashed: {type: integer, format: int64, description: How many of those have crashed. They may have been restarted.}
        sick: {type: integer, format: int64, description: How many of the consumers fail their health check.}
        first: {$ref: '#/components/schemas/Consumer'}
        undo: {type: array, items: {$ref: '#/components/schemas/Undo'}, description: All are needed.}
        rollout: {$ref: '#/components/schemas/RolloutRef'}
        hidden: {type: boolean, description: "You may not read all those changes. `found` is false if you may not read the one to blame."}
        partial: {type: boolean, description: "Never set, because a service is always counted whole."}
        noUndo: {type: string, description: "Why no rollback is advised, as a clause for people."}

    Undo:
      type: object
      description: A rollback that takes back only some changes of a prefix.
      required: [prefix, only]
      properties:
        prefix: {type: string}
        only: {type: array, items: {type: integer, format: int64}}

    RolloutRef:
      type: object
      description: Names a rollout that is running or stuck. It needs no right to read that prefix.
      required: [prefix, phase, revision]
      properties:
        prefix: {type: string}
        phase: {type: string}
        revision: {type: integer, format: int64, description: Of the change.}
        continuedBy: {type: string, description: As in the rollout. Only `overlapping` has it.}

    Rollout:
      type: object
      description: A change that `fencekv apply` has rolled out.
      required: [prefix, phase, holder, token, revision, previous, changes, at]
      properties:
        prefix: {type: string}
        phase:
          type: string
          description: >-
            `rolling`, `baking`, `done` or `rolled-back`. If the pipeline has ended early, `stuck`,
            or `superseded` once the keys have changed again.
        holder: {type: string}
        author: {type: string}
        person: {$ref: '#/components/schemas/Person'}
        token: {type: integer, format: int64}
        revision: {type: integer, format: int64, description: Of the change.}
        previous:
          type: integer
          format: int64
          description: A revision with the keys before the change, or 0 if none is known.
        changes: {type: integer, format: int64}
        reason: {type: string}
        failure: {type: string, description: Why it was rolled back.}
        hiddenIn: {type: string, description: Its `failure` is left out. The right `read` on this prefix shows it.}
        at: {type: string, format: date-time}
        endedBy: {type: string, description: Who has aborted or accepted it.}
        recorded: {type: integer, format: int64, description: Revision at which the phase was recorded.}
        stage: {$ref: '#/components/schemas/Stage'}
        unattended: {type: boolean, description: The leader continues it if its pipeline is gone.}
        obstacle: {type: string, description: "Why the leader won't do that, although `apply` has asked for it."}
        continuedBy: {type: string, description: The node that continues it now. The phase stays `stuck`.}
        endedByNode: {type: boolean, description: "Such a node has finished or undone it, and `endedBy` names that."}

    Stage:
      type: object
      description: How far a rollout in stages has come.
      required: [sizes, number]
      properties:
        sizes:
          type: array
          items: {type: string}
          description: Such as `1`, `each` and `25%`. One more stage follows, for all consumers.
        number: {type: integer, format: int64, description: "Of the open stage, from 1."}

    StageProgress:
      type: object
      description: What a pipeline must know to begin a rollout in stages, and to fill the open stage.
      required: [consumers, admitted, healthy, unaffected, vacant, more, through]
      properties:
        obstacle: {type: string, description: Why a rollout in stages can't begin.}
        failure: {type: string, description: Why the open stage can't succeed.}
        retained: {type: boolean, description: "The prefix has a retention, so the store keeps its previous values."}
        leaderSteers: {type: boolean, description: "Always true."}
        consumers: {type: integer, format: int64, description: To which the change may make a difference.}
        admitted: {type: integer, format: int64, description: Of those.}
        healthy: {type: integer, format: int64, description: Of those that are admitted.}
        unaffected: {type: integer, format: int64, description: Admitted ones to which it has made none.}
        vacant: {type: integer, format: int64, description: Places whose consumers have ended.}
        more: {type: integer, format: int64, description: Consumers that the stage still needs.}
        through: {type: integer, format: int64, description: Their reports were created up to this revision.}
        services: {$ref: '#/components/schemas/StageServices'}
        noCanary: {type: integer, format: int64, description: Services of which the full stage has no consumer.}
        noCanaryFor: {type: string, description: The name of a consumer of one of them.}
        untested: {type: boolean, description: All that could try the change fail for other reasons.}
        holdsOnlySick:
          type: boolean
          description: >-
            The stages protect nobody. All canaries are healthy, and the change has cured each
            service with held-back consumers. Those have all stayed sick for 20 seconds since.
        awaitCorrection:
          type: integer
          format: int64
          description: >-
            The failing consumers that are held back from a correction. In their service, a canary is
            healthy with the change, and no consumer is healthy without it. Unless the change replaces
            a suspect of their failure, the canary has been healthy for 20 seconds.
        untried: {$ref: '#/components/schemas/UntriedKeys'}
        trials: {$ref: '#/components/schemas/Trials'}
        audience: {$ref: '#/components/schemas/Audience'}
        recoveries:
          type: array
          items: {$ref: '#/components/schemas/Recovery'}
          description: The newest first. There are at most 10, and none during a rollout.

    Recovery:
      type: object
      description: >-
        The consumers that were healthy until they got the change of a rollout, and have not
        recovered since its undo. They could not test the same values again.
      required: [revision, keys, consumers, names]
      properties:
        revision: {type: integer, format: int64, description: Of the change.}
        keys: {type: array, items: {type: string}, description: "Whose values the undo has changed, sorted."}
        consumers: {type: integer, format: int64}
        names: {type: array, items: {type: string}, description: Of the first 10.}

    Audience:
      type: object
      description: >-
        The consumers to which the change of an unfinished rollout makes a difference, as far as that
        is known. It also covers the last stage, and a rollout without stages.
      required: [admitted, healthy]
      properties:
        admitted: {type: integer, format: int64, description: Without those that fail for other reasons.}
        healthy: {type: integer, format: int64, description: Of those.}
        names: {type: array, items: {type: string}, description: "Of the 10 youngest that are admitted, sorted."}
        checks: {type: array, items: {$ref: '#/components/schemas/ServiceChecks'}, description: For each service.}
        stops: {type: array, items: {$ref: '#/components/schemas/Stops'}, description: "At most 10, the most frequent first."}
        moreStops: {type: integer, format: int64, description: How many consumers are beyond those.}

    ServiceChecks:
      type: object
      description: The consumers of one service with and without a health check, also those that are held back.
      required: [checked, unchecked]
      properties:
        checked: {type: integer, format: int64}
        unchecked: {type: integer, format: int64}
        uncheckedFor: {type: string, description: The name of one without a check.}

    Stops:
      type: object
      description: How often a consumer has stopped in good order while it had the change.
      required: [name, times]
      properties:
        name: {type: string, description: Of the last process that has stopped.}
        times: {type: integer, format: int64}

    UntriedKeys:
      type: object
      description: Once nobody is held back, the keys of the change that no healthy consumer has tried.
      required: [keys]
      properties:
        keys: {type: array, items: {type: string}, description: At most 20.}
        more: {type: integer, format: int64, description: How many are beyond those.}

    Trials:
      type: object
      description: What `apply` must know to repeat trials.
      properties:
        obstacle: {type: string, description: Why a rollout can't repeat trials.}
        unfilled: {type: integer, format: int64, description: "Places that wait for a successor, and must not pass."}
        unfilledFor: {type: string, description: The name of the consumer that has left one of them.}
        bakeFrom: {type: integer, format: int64, description: "Revision of the newest end or replacement. If it rises, bake again."}
        successors:
          type: object
          additionalProperties: {type: integer, format: int64}
          description: Present if places must be filled. It replaces those of the rollout's record.
        survivors:
          type: array
          items: {$ref: '#/components/schemas/Survivors'}
          description: The services that must be healthy with the change for the time of a bake. Present only if the rollout repeats trials.

    Survivors:
      type: object
      description: The processes of one service that are healthy with a change.
      required: [service]
      properties:
        service: {type: string, description: An opaque ID.}
        reports: {type: array, items: {type: integer, format: int64}, description: "For each process, the revision at which its report was created."}
        stopped: {type: string, description: The name of the first consumer that the change may have made stop.}
        processes: {type: integer, format: int64, description: "How many have had the change, also those that have ended."}
        healthy: {type: array, items: {$ref: '#/components/schemas/HealthySpan'}, description: "When its processes were healthy with the change, the earliest first."}
        addsUp: {type: boolean, description: "Its processes live about as long as without the change, so the sum of the spans counts. Otherwise a single one must last for the bake."}
        starting: {type: integer, format: int64, description: "How many new processes still try the change, if the spans add up. A stage doesn't wait for them."}
        ended: {type: boolean, description: "All its processes have ended, healthy and in good order."}

    HealthySpan:
      type: object
      description: A time in the past. Its bounds count back from the response.
      required: [fromMsAgo, toMsAgo]
      properties:
        fromMsAgo: {type: integer, format: int64}
        toMsAgo: {type: integer, format: int64, description: 0 while a process runs.}

    StageServices:
      type: object
      description: Replaces `through` if a size is `each`.
      properties:
        through:
          type: object
          additionalProperties: {type: integer, format: int64}
          description: By an opaque ID of the service.

    Config:
      type: object
      description: The merged document that a consumer may run now.
      required: [document, digest, etag, store, revision, held]
      properties:
        document: {type: object, additionalProperties: {}}
        origins:
          type: object
          additionalProperties: {type: string}
          description: With `origins`, the layer of each key, by its name without the prefix.
        digest:
          type: string
          description: Equal exactly if the document is. It is a hash of the values, so don't log it.
        etag:
          type: string
          description: For `If-None-Match`. It also changes if only the consumer's report must.
        store: {type: string, description: As in `Fence-Store`.}
        revision: {type: integer, format: int64, description: Of the store.}
        held:
          type: array
          items: {type: integer, format: int64}
          description: Revisions of the changes that are held back, in order.
        canary:
          type: boolean
          description: The layers have a change that is still held back from others. Don't cache the document.
        skipTrying:
          type: boolean
          description: Nothing depends on the report `trying`. Use the document at once, and report only the result.
        reportAfterMs:
          type: integer
          format: int64
          description: >-
            Wait so long before you report `healthy`, so that the rest of a fleet gets the document
            first. Report a refusal at once, and poll again at once.

    Admission:
      description: Turns the keys that a consumer has read into those that it may use.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [keys, revision, held]
          properties:
            keys:
              type: array
              items: {$ref: '#/components/schemas/WatchedKey'}
              description: The previous values of the keys that are held back. Apply them like changes.
            revision: {type: integer, format: int64, description: Of the keys after that.}
            held:
              type: array
              items: {type: integer, format: int64}
              description: Revisions of the changes that are held back, in order.
            canary:
              type: boolean
              description: The keys have a change that stages still hold back from others, so don't cache them.
            outdated:
              type: boolean
              description: Don't use the keys at all. They have changed, so ask again with newer ones.

    Tried:
      type: object
      description: The last keys that have made a difference to a consumer. Without this, all do.
      required: [revision]
      properties:
        revision: {type: integer, format: int64}
        held: {type: array, items: {type: integer, format: int64}}

    RolloutResult:
      description: "`WriteProgress` with `write`, otherwise `RolloutStatus`."
      oneOf:
        - $ref: '#/components/schemas/RolloutStatus'
        - $ref: '#/components/schemas/WriteProgress'

    LastSeen:
      type: object
      description: When a consumer last wrote or renewed its report.
      required: [name, at, agoMs]
      properties:
        name: {type: string}
        at: {type: string, format: date-time}
        agoMs: {type: integer, format: int64}

    Replacement:
      type: object
      description: The write that has given a key another value, or has deleted it.
      required: [revision, at]
      properties:
        key: {type: string, description: Only if you may read it.}
        revision: {type: integer, format: int64}
        at: {type: string, format: date-time}
        author: {type: string, description: Only if you may read the key.}
        person: {$ref: '#/components/schemas/Person'}

    WriteProgress:
      description: Which consumers have one write.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [state, summary, consumers, have]
          properties:
            state:
              type: string
              description: >-
                Ask again while it is `spreading`. It is `refused` if the write's canary has failed,
                `blocked` if it gets no further until somebody helps, and `unwatched` if no consumer
                is known to follow the keys. `arrived` is only about the consumers that report.
              x-extensible-enum: [unwatched, spreading, arrived, refused, blocked]
            reason:
              type: string
              description: >-
                Why it is `blocked`. With `failed`, the consumers that lack it have failed, or their
                canaries have. With `silent`, none reports, and some have stopped reporting. With
                `overridden`, none uses it. With `replaced`, one of its keys has another value now.
              x-extensible-enum: [failed, silent, overridden, replaced]
            summary: {type: string, description: "In whole sentences, for people."}
            now: {type: boolean, description: It was written with `Change-Now`.}
            deleted: {type: boolean, description: "One of its keys is now deleted, or has a TTL."}
            consumers: {type: integer, format: int64, description: "How many report, and use one of its keys."}
            have: {type: integer, format: int64, description: "How many of those run it, or a later write of the same values."}
            failing: {type: integer, format: int64, description: How many have it and fail their health check.}
            trying: {type: integer, format: int64, description: "How many of the others have got it, and have no result yet."}
            lacking: {type: array, items: {type: string}, description: The names of at most 10 that lack it.}
            silent: {type: integer, format: int64, description: "How many further consumers have stopped reporting, and may run without it."}
            lastSeen:
              type: array
              description: At most 5 of those, the latest first.
              items: {$ref: '#/components/schemas/LastSeen'}
            overridden: {type: integer, format: int64, description: For how many further consumers later layers override all its keys.}
            overriddenBy:
              type: array
              description: At most 5 layers that override one of its keys, without those that you may not read.
              items: {type: string}
            replacedBy: {$ref: '#/components/schemas/Replacement'}
            canaries:
              type: array
              description: Those that try it, or that block it.
              items: {$ref: '#/components/schemas/Canary'}
            undo:
              type: array
              description: If canaries have failed, these rollbacks together lead to the released values.
              items: {$ref: '#/components/schemas/Undo'}
            advice:
              type: array
              items: {$ref: '#/components/schemas/Advice'}
              description: The ways out, if a failing canary holds it back.

    RolloutStatus:
      description: The consumers of a prefix.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [consumers, prefix, state, revision, counts]
          properties:
            consumers:
              type: array
              items: {$ref: '#/components/schemas/Consumer'}
              description: The worst first.
            prefix: {type: string}
            state:
              type: string
              description: >-
                The first that applies of `stuck`, `refused` (a consumer has refused or is lost),
                `rolling` (one is trying or waiting), `healthy` and `unwatched` (none reports).
            revision: {type: integer, format: int64, description: Of the newest change.}
            counts: {$ref: '#/components/schemas/ConsumerCounts'}
            rollout: {$ref: '#/components/schemas/Rollout'}
            blocked: {type: boolean, description: Only consumers that are `unrelated` hold the unfinished rollout up.}
            untested: {$ref: '#/components/schemas/Untested'}
            cures:
              type: boolean
              description: The rollout is stuck, and a service that was sick before has passed only with its change.
            sickServices:
              type: array
              items: {$ref: '#/components/schemas/SickService'}
              description: Those that follow the prefix, by name. At most 10.
            flapping: {$ref: '#/components/schemas/Flapping'}
            flapsAlone:
              type: boolean
              description: >-
                The change is to blame for `flapping`. Held-back consumers of the same service pass
                their health checks, and none has been flapping or sick during the rollout.
            failingChecks: {$ref: '#/components/schemas/FailingChecks'}
            heldBack: {$ref: '#/components/schemas/HeldBack'}
            canaries:
              type: array
              items: {$ref: '#/components/schemas/Canary'}
              description: Those for which consumers wait, the failing ones first. At most 10.
            heldBy:
              type: string
              description: The prefix of a rollout here, above or below, that has stages left to open.
            advice:
              type: array
              items: {$ref: '#/components/schemas/Advice'}
              description: What to do, in the order in which to show it.
            stages: {$ref: '#/components/schemas/StageProgress'}
            change: {$ref: '#/components/schemas/LatestChange'}
            causes:
              type: array
              items: {$ref: '#/components/schemas/Cause'}
              description: Why consumers have refused or are lost. At most 100.
            overlapping:
              type: array
              items: {$ref: '#/components/schemas/RolloutRef'}
              description: The unfinished rollouts above and below the prefix. At most 10.
            unseen:
              type: array
              items: {$ref: '#/components/schemas/UnseenConsumer'}
              description: At most 100. They change no state or count.
            moreUnseen: {type: integer, format: int64, description: How many are left out.}

    Advice:
      type: object
      description: One line of what to do. It says only what you may read.
      required: [code]
      properties:
        code:
          type: string
          description: >-
            The advice of a prefix begins with `stuck` or `failed` if it needs attention. `keep`
            accepts a stuck rollout, `release` a write that waits for its canary, and `force` one
            whose canary fails. An `option` is a way to end the unfinished rollout. It advises
            nothing, and has no text. A `candidate` advises nothing either, and has no `action`. It
            names the way back for one of the `suspects` or `others`, or for a write whose canary has
            not passed a check yet: `only` for a rollback, or `revision` for an abort.
          x-extensible-enum: [stuck, failed, cause, undo, keep, release, force, urgent, rerun, wait, caution, inspect, other-rollout, option, candidate]
        text: {type: string, description: "For people. A sentence without its full stop, or the words that introduce the action."}
        cause: {type: integer, format: int64, description: "Which of the response's `causes` it is about, counted from 1."}
        action:
          type: string
          description: "`spread` writes `key` again with `Change-Now`. The last three only read."
          x-extensible-enum: [abort, accept, rollback, rollback-key, delete, spread, history, status, watch]
        prefix: {type: string}
        revision: {type: integer, format: int64, description: To abort or accept.}
        only: {type: array, items: {type: integer, format: int64}, description: The changes that a `rollback` takes back.}
        key: {type: string, description: "With `accept`, a `spread` of this key does the same."}
        version: {type: integer, format: int64, description: To which `rollback-key` returns.}

    UnseenConsumer:
      type: object
      description: >-
        A program that follows a prefix, and lacks the right to report. The node that responds has
        refused its report in the last ten minutes. Other nodes may know of more.
      required: [prefix, advice]
      properties:
        prefix: {type: string}
        principal:
          type: string
          description: >-
            Only if you have the right `rollout` on the prefix, or `audit`. Otherwise one item stands
            for all consumers of the prefix.
        person: {$ref: '#/components/schemas/Person'}
        advice: {type: string}
        command: {type: string, description: The command that the advice introduces.}

    Consumer:
      description: >-
        An instance of a program that follows keys, across its restarts. If it has refused or is
        lost, the report is that of the process that has failed.
      allOf:
        - $ref: '#/components/schemas/ConsumerReport'
        - type: object
          required: [at]
          properties:
            at: {type: string, format: date-time, description: Of its report.}
            lagging:
              type: boolean
              description: It has tried for ten minutes, or waited that long while no other advanced.
            crashes: {type: integer, format: int64, description: "In a row, if it has refused or is lost."}
            restarted: {type: boolean, description: Another process runs in place of the one that has failed.}
            unrelated: {type: boolean, description: "It has failed, and the unfinished rollout of the prefix is not to blame."}
            partial:
              type: boolean
              description: >-
                You may not read its reason, or some of its prefixes. In the second case `tried` is
                left out, and so are the held changes of those prefixes.
            hiddenIn:
              type: string
              description: >-
                Its `reason` is left out, or its `checkFailure` is `(hidden)`. The right `read` on
                this prefix shows them.
            condition:
              type: string
              description: >-
                How it does with the values that it runs, whatever its `state`. It is absent if that is
                not known. It stays `fails` until the consumer has passed a check, or has accepted its keys.
              x-extensible-enum: [works, fails]
            lacks:
              type: array
              items: {$ref: '#/components/schemas/Lack'}
              description: One for each reason. Only in the `consumers` of a status.

    Lack:
      type: object
      description: Keys under the prefix whose newest values a consumer doesn't run.
      required: [case, why, keys, at]
      properties:
        case:
          type: string
          description: >-
            It waits for a `canary` or for its `stage`, has `refused` them, has not taken them yet
            (`pending`), or has stopped reporting (`silent`).
          x-extensible-enum: [canary, stage, refused, pending, silent]
        why: {type: string, description: The same for people.}
        keys: {type: array, items: {type: string}, description: "At most three, the newest first."}
        moreKeys: {type: integer, format: int64, description: How many are left out.}
        at: {type: string, format: date-time, description: When the first of them was written.}

    ConsumerReport:
      type: object
      description: >-
        What a consumer says about itself. It stores this as the value of an acquire
        of `rollouts/{prefix}@consumers/{id}`. If it stops while it is healthy, it deletes that key
        with the reason `the consumer has stopped`. If it knows that its program has failed, the reason is
        `the consumer has failed`.
      required: [name, prefixes, state, revision, running]
      properties:
        name: {type: string}
        prefixes: {type: array, items: {type: string}}
        state:
          type: string
          description: >-
            It reports `trying`, `healthy` or `refused`. It is `waiting` if its keys have changed
            since. If it dies during a rollout, it is `lost` with the new values, or `gone` without.
            Otherwise it is `dropped` if its report has expired, or `lost` if it has exited with a
            refusal and none of its service is healthy. If it keeps crashing, it is `refused` while it
            runs, and `lost` between its runs.
        revision: {type: integer, format: int64, description: Of the keys that it reports on.}
        running:
          type: integer
          format: int64
          description: Of the last keys with which it was healthy, or 0.
        reason: {type: string, description: "Of a refusal. In a status, also why a consumer that reports health is still `trying`."}
        failed:
          type: integer
          format: int64
          description: The first revision that it has refused since it was healthy. Later changes are not to blame.
        startedMs:
          type: integer
          format: int64
          description: When it began to report, in Unix milliseconds. Without it, it is never `dropped`.
        stages: {type: boolean, description: It takes part in stages.}
        held:
          type: array
          items: {type: integer, format: int64}
          description: From the `Admission` of the keys that it reports on.
        runningHeld:
          type: array
          items: {type: integer, format: int64}
          description: The same for the last keys with which it was healthy.
        tried: {$ref: '#/components/schemas/Tried'}
        hasCheck: {type: boolean, description: It runs a health check.}
        onlyForks: {type: boolean, description: It leaves the health check to the processes that it forks.}
        sick:
          type: boolean
          description: >-
            Only in a refusal: its cause is the health check, and not a refusal of values. The
            reason then begins with `fails its health check: `.
        failedChecks:
          type: integer
          format: int64
          description: >-
            Only in the last report before an orderly stop: how many checks have failed since its
            first pass with these keys, if they were too few for a `checkFailure`.
        checkFailure:
          type: string
          description: >-
            Why a health check has failed that has not made it sick. It changes no state. While it
            is `trying`, that is the first failure with these keys. While it is `healthy`, that is
            the third since its first pass.

    ConsumerCounts:
      type: object
      description: The number of consumers in each state, including those beyond the limit.
      required: [healthy, trying, waiting, refused, lost, gone]
      properties:
        healthy: {type: integer, format: int64}
        trying: {type: integer, format: int64}
        waiting: {type: integer, format: int64}
        refused: {type: integer, format: int64}
        lost: {type: integer, format: int64}
        gone: {type: integer, format: int64}
        dropped: {type: integer, format: int64}
        lagging: {type: integer, format: int64, description: Of those that are trying or waiting.}
        restarted: {type: integer, format: int64, description: Of those that are lost.}
        unrelated: {type: integer, format: int64, description: Of those that have refused or are lost.}
        untouched: {type: integer, format: int64, description: Those that are or may be trying other keys than the unfinished rollout has changed.}
        stillFailing: {type: integer, format: int64, description: "Of those that are trying or waiting: their `condition` is `fails`."}
        stillBlamed: {type: integer, format: int64, description: "Of those that are still failing: the unfinished rollout is to blame."}

    Timeline:
      description: A page of the history of a resource.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [events, leases, later, reach]
          properties:
            events:
              type: array
              items: {$ref: '#/components/schemas/TimelineEvent'}
              description: Oldest first.
            leases: {type: array, items: {$ref: '#/components/schemas/TimelineLease'}}
            next: {type: string, description: Send it as `before` to get earlier events.}
            previous: {type: string, description: Send it as `before` to get later events.}
            later:
              type: integer
              format: int64
              description: The number of events after this page.
            reach: {$ref: '#/components/schemas/Reach'}

    TimelineEvent:
      description: A decision or a write. Writes have the code `written` or `deleted`, and `seq` 0.
      allOf:
        - $ref: '#/components/schemas/Decision'
        - type: object
          required: [position, count]
          properties:
            position: {type: string}
            count:
              type: integer
              format: int64
              description: The number of keys of a transaction, or of equal refusals in a row.
            lastAt: {type: string, format: date-time}

    TimelineLease:
      description: The life of one token. Fields are absent if the store has forgotten them.
      type: object
      required: [resource, holder, token]
      properties:
        resource: {type: string}
        holder: {type: string}
        token: {type: integer, format: int64}
        grantedAt: {type: string, format: date-time}
        endedAt: {type: string, format: date-time}
        state: {type: string, x-extensible-enum: [held, released, expired, revoked, restored]}

    Reach:
      description: Since when each record is complete. A time is absent if nothing was forgotten.
      type: object
      properties:
        locks: {type: string, format: date-time}
        refusals: {type: string, format: date-time}
        administration: {type: string, format: date-time}
        writes: {type: string, format: date-time}
        lastKey: {type: string, description: Writes to keys after this one are left out.}

    TerraformChanged:
      type: object
      required: [name, changed]
      properties:
        name: {type: string}
        changed: {type: boolean, description: False if there was nothing left to do.}
        version: {type: integer, format: int64}
        token: {type: integer, format: int64}
    TerraformHistory:
      type: object
      required: [name, versions]
      properties:
        name: {type: string}
        versions:
          type: array
          description: The newest first.
          items: {$ref: '#/components/schemas/TerraformVersion'}
    TerraformVersion:
      type: object
      required: [version, serial, size, sha256, at, lockId, token]
      properties:
        version: {type: integer, format: int64}
        serial: {type: integer, format: int64, description: The tool's own count of changes.}
        size: {type: integer, format: int64, description: 'In bytes, not compressed.'}
        sha256: {type: string}
        at: {type: string, format: date-time}
        lockId: {type: string}
        token: {type: integer, format: int64}
        who: {type: string, description: From the lock document.}
        author: {type: string}
        person: {$ref: '#/components/schemas/Person'}
        reason: {type: string}

    RestoreResult:
      description: "`Forecast` with `dry-run`, otherwise `Restored`."
      oneOf:
        - $ref: '#/components/schemas/Restored'
        - $ref: '#/components/schemas/Forecast'

    Restored:
      description: The response to a restore.
      allOf:
        - $ref: '#/components/schemas/Restoration'
        - $ref: '#/components/schemas/Receipt'

    Forecast:
      description: What a restore would change.
      allOf:
        - $ref: '#/components/schemas/Restoration'
        - type: object
          required: [dryRun, node]
          properties:
            dryRun: {type: boolean}
            node: {type: string, description: The node that responded.}
            keys: {$ref: '#/components/schemas/ForecastKeys'}

    ForecastKeys:
      description: >-
        The keys that a restore would change, up to 1,000 of each kind. Those that expire are left out,
        because they all end.
      type: object
      properties:
        changed: {type: array, items: {type: string}}
        removed: {type: array, items: {type: string}}
        added: {type: array, items: {type: string}}
        more: {type: integer, format: int64, description: How many are beyond the limit.}
        hidden: {type: integer, format: int64, description: How many others the caller may not read.}

    Restoration:
      description: >-
        What a restore changes. The fields that begin with `image` describe the backup. A replay has
        none of the fields if the store has forgotten them.
      type: object
      properties:
        imageClusterId: {type: string}
        imageEpoch: {type: integer, format: int64}
        imageRevision: {type: integer, format: int64}
        imageToken: {type: integer, format: int64}
        epoch: {type: integer, format: int64}
        epochBefore: {type: integer, format: int64}
        above:
          type: integer
          format: int64
          description: All new revisions and tokens are above this number.
        revisionBefore: {type: integer, format: int64}
        tokenBefore: {type: integer, format: int64}
        floor:
          type: integer
          format: int64
          description: Tokens below this one are stale everywhere.
        floorBefore: {type: integer, format: int64}
        keysAdded: {type: integer, format: int64}
        keysChanged: {type: integer, format: int64}
        keysRemoved: {type: integer, format: int64}
        locksEnded: {type: integer, format: int64}
        waitersEnded: {type: integer, format: int64}
        principalsAdded: {type: integer, format: int64}
        credentialsAdded: {type: integer, format: int64}

    Access:
      description: Who may do what.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [principals, credentials, accessControl, accessRevision]
          properties:
            principals: {type: array, items: {$ref: '#/components/schemas/Principal'}}
            credentials: {type: array, items: {$ref: '#/components/schemas/Credential'}}
            expiries:
              type: array
              items: {$ref: '#/components/schemas/Expiry'}
              description: All secrets and known client certificates. The first to expire come first.
            accessControl: {type: boolean, description: Whether access control is on.}
            accessRevision:
              type: integer
              format: int64
              description: The revision of the newest change to any of this, apart from logins.
            issuers: {type: array, items: {$ref: '#/components/schemas/Issuer'}}
            logins: {type: array, items: {$ref: '#/components/schemas/Login'}}
            people: {type: array, items: {$ref: '#/components/schemas/SignedIn'}}

    AccessChange:
      description: >-
        Changes in one step, in this order: `ifRevision`, the removals of principals and
        credentials, `principals`, `credentials`, `removeIssuers`, `issuers`, `accessControl`.
      type: object
      properties:
        ifRevision:
          type: integer
          format: int64
          description: Only if `accessRevision` is still this.
        accessControl:
          type: boolean
          description: Switches it on. Only the admin socket can switch it off.
        removePrincipals:
          type: array
          items: {type: string}
          description: >-
            Names. Their credentials are removed, too. A principal's certificates count again if you
            create it again, so prefer `disabled` and `since`. The ID of a person ends their sessions.
        removeCredentials: {type: array, items: {type: string}, description: IDs.}
        principals:
          type: array
          items: {$ref: '#/components/schemas/Principal'}
          description: Each replaces the one with the same name.
        credentials:
          type: array
          items: {$ref: '#/components/schemas/Credential'}
          description: Each replaces the one with the same ID.
        removeIssuers: {type: array, items: {type: string}, description: Names. Their logins end.}
        issuers:
          type: array
          items: {$ref: '#/components/schemas/Issuer'}
          description: Each replaces the one with the same name, and all its mappings.

    AccessChanged:
      description: The response to a change of access. Its revision is the new `accessRevision`.
      allOf:
        - $ref: '#/components/schemas/Receipt'

    Principal:
      description: A service, job or person that sends requests.
      type: object
      required: [name, grants]
      properties:
        name: {type: string}
        grants: {type: array, items: {$ref: '#/components/schemas/Grant'}}
        subjects:
          type: array
          items: {type: string}
          description: URIs in certificates that stand for it.
        disabled: {type: boolean}
        since:
          type: string
          format: date-time
          description: Certificates that were issued earlier are void.
        limits: {$ref: '#/components/schemas/PrincipalLimits'}

    Grant:
      description: Rights on everything that a prefix covers.
      type: object
      required: [prefix, rights]
      properties:
        prefix:
          type: string
          description: Empty for everything, `app/` for a tree, `app/x` for one key.
        rights:
          type: array
          items: {type: string}
          description: >-
            Any of `read`, `write`, `lock` and `admin`. On the empty prefix also `backup`,
            `restore`, `members`, `access` and `metrics`. From level 3 on, `rollout` on a tree is for
            its reports and turns under `rollouts/`, and with `write` for its pipeline's record and lock.
            From level 5 on, `audit` on the empty prefix reads what `access` reads.

    PrincipalLimits:
      description: What one principal can use up. 0 stands for the default.
      type: object
      properties:
        locks: {type: integer, format: int64}
        waiters: {type: integer, format: int64}
        inFlight: {type: integer, format: int64, description: Requests at once to one node.}
        watches: {type: integer, format: int64}
        rate: {type: integer, format: int64, description: Writes per second to one node.}

    Credential:
      description: What the store knows about a secret.
      type: object
      required: [id]
      properties:
        id: {type: string}
        principal: {type: string}
        expires: {type: string, format: date-time}
        join:
          type: string
          description: The name of a new node. The secret then only lets it join.
        sum:
          type: string
          format: byte
          description: The SHA-256 of the secret's random part. Only in requests.

    Issuer:
      description: Signs the tokens with which workloads log in.
      type: object
      required: [name, url, audience]
      properties:
        name: {type: string}
        url: {type: string, description: The claim `iss` of its tokens.}
        audience: {type: string, description: Must be in their claim `aud`.}
        ca: {type: string, description: PEM certificates to trust when keys are fetched from `url`.}
        keys: {type: string, description: A JSON Web Key Set or PEM. Nothing is fetched then.}
        mappings:
          type: array
          items: {$ref: '#/components/schemas/Mapping'}
          description: Those to a principal that doesn't exist or is revoked are dropped.
        maxTtlMs:
          type: integer
          format: int64
          description: >-
            The longest `ttl` of a login that outlasts its token. With `signOn`, the length of a
            session, which is otherwise an hour. At most a day.
        signOn: {$ref: '#/components/schemas/SignOn'}
        groups:
          type: array
          items: {$ref: '#/components/schemas/GroupMapping'}
          description: They need `signOn`, and are dropped as `mappings` are.

    SignOn:
      description: >-
        Makes an issuer one for people, from level 5 on. Its `audience` is the client's ID, and each
        of its `mappings` gives one person a role.
      type: object
      required: [returnUrls]
      properties:
        returnUrls:
          type: array
          items: {type: string}
          description: The addresses to which the issuer may send a browser back.
        scopes: {type: array, items: {type: string}, description: To ask for beside `openid`.}
        groupsClaim: {type: string, description: The claim that lists a person's groups.}
        nameClaim: {type: string, description: The claim that names a person.}

    GroupMapping:
      description: Gives the people in a group the grants of a principal.
      type: object
      required: [group, principal]
      properties:
        group: {type: string}
        principal: {type: string}

    Person:
      description: >-
        Somebody who has signed in. An `author` beside it is the role that allowed the request, or
        else the person's ID.
      type: object
      required: [id, name]
      properties:
        id: {type: string, description: The same for the same subject of an issuer.}
        name: {type: string, description: The issuer's text. Two people may have the same.}

    Role:
      description: A principal whose grants a person has.
      type: object
      required: [principal]
      properties:
        principal: {type: string}
        group: {type: string, description: That is mapped to it. Absent if the person's subject is.}
        grants:
          type: array
          items: {$ref: '#/components/schemas/Grant'}
          description: Only when callers ask about themselves.

    SignedIn:
      description: A person who has sessions. Those are the logins whose principal is the person's ID.
      allOf:
        - $ref: '#/components/schemas/Person'
        - type: object
          required: [issuer, subject, roles]
          properties:
            issuer: {type: string, description: Its name.}
            subject: {type: string}
            roles: {type: array, items: {$ref: '#/components/schemas/Role'}}

    IssuerCheck:
      description: Whether a node can fetch the keys of an issuer.
      allOf:
        - $ref: '#/components/schemas/Read'
        - type: object
          properties:
            failure: {type: string, description: Why it can't. Absent if it can or need not.}

    Mapping:
      description: Lets the tokens with exactly this subject log in as a principal.
      type: object
      required: [subject, principal]
      properties:
        subject: {type: string}
        principal: {type: string}

    Login:
      description: What the store knows about the secret of a login.
      type: object
      required: [id, principal, issuer, subject, expires]
      properties:
        id: {type: string}
        principal: {type: string}
        issuer: {type: string, description: Its name.}
        subject: {type: string}
        expires: {type: string, format: date-time}
        person: {$ref: '#/components/schemas/Person'}

    LoggedIn:
      description: The response to a login.
      allOf:
        - $ref: '#/components/schemas/Login'
        - type: object
          required: [secret, remainingMs]
          properties:
            secret: {type: string}
            remainingMs: {type: integer, format: int64, description: Until it expires.}

    SignOnOffer:
      description: Where people can sign in.
      type: object
      required: [providers]
      properties:
        providers: {type: array, items: {$ref: '#/components/schemas/SignOnProvider'}}

    SignOnProvider:
      description: An issuer at which people can sign in.
      type: object
      required: [name, returnUrls]
      properties:
        name: {type: string}
        returnUrls: {type: array, items: {type: string}}

    SignOnBegin:
      description: The request to begin a sign-in.
      type: object
      required: [issuer, returnUrl]
      properties:
        issuer: {type: string, description: The name of a provider.}
        returnUrl: {type: string, description: One of its `returnUrls`.}
        label:
          type: string
          description: >-
            Up to 32 lowercase letters, digits and dashes, with which the state begins. With
            `terminal`, the console shows the provider's response in base64url. With
            `terminal-PORT`, it also links to `http://127.0.0.1:PORT/fencekv-sign-on?RESPONSE`.

    SignOnBegun:
      description: A sign-in that has begun.
      type: object
      required: [url, state, verifier]
      properties:
        url: {type: string, description: The page of the provider.}
        state: {type: string, description: It comes back in the provider's response.}
        verifier: {type: string, description: Keep it secret.}

    SignOnFinish:
      description: The request to finish a sign-in. It repeats the one that began it.
      allOf:
        - $ref: '#/components/schemas/SignOnBegin'
        - type: object
          required: [verifier, response]
          properties:
            verifier: {type: string}
            response: {type: string, description: The query with which the browser has returned.}

    Expiry:
      description: When a secret or client certificate expires, and when it was last used.
      type: object
      required: [principal, kind, state]
      properties:
        principal: {type: string}
        kind: {type: string, x-extensible-enum: [secret, certificate]}
        id: {type: string, description: "Of the secret, or the serial number. Not in a status."}
        expires: {type: string, format: date-time}
        lastUsed: {type: string, format: date-time, description: Up to ten minutes too early.}
        state: {type: string, x-extensible-enum: [ok, expiring, expired, replaced]}

    Caller:
      description: The principal of a request.
      allOf:
        - $ref: '#/components/schemas/Principal'
        - $ref: '#/components/schemas/Read'
        - type: object
          required: [accessControl]
          properties:
            credential:
              type: string
              description: The ID of the secret, or the subject of the certificate.
            expires: {type: string, format: date-time}
            issuer: {type: string, description: "Its name, if the secret comes from a login."}
            subject: {type: string, description: Of the token of that login.}
            accessControl: {type: boolean, description: Whether access control is on.}
            throttled: {$ref: '#/components/schemas/Throttled'}
            person: {$ref: '#/components/schemas/Person'}
            roles:
              type: array
              items: {$ref: '#/components/schemas/Role'}
              description: Of a person. `name` is then their ID, and `grants` has those of all roles.

    Throttled:
      description: How this node has last slowed the principal, if that was in the last hour.
      type: object
      required: [limit, bound, agoMs]
      properties:
        limit: {type: string, description: "The limit to raise: `rate` or `inFlight`."}
        bound: {type: integer, format: int64, description: Its value at the time.}
        agoMs: {type: integer, format: int64}

    Cluster:
      description: The members of a cluster.
      type: object
      required: [clusterId, term, members, node]
      properties:
        clusterId: {type: string}
        leader: {type: string, description: "Its name, if there is one."}
        term: {type: integer, format: int64}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}}
        node: {type: string, description: The node that responded.}

    Member:
      description: One node of a cluster.
      type: object
      required: [name, serverId, httpAddress, raftAddress, voter, leader]
      properties:
        name: {type: string}
        serverId: {type: string}
        httpAddress: {type: string}
        raftAddress: {type: string}
        build: {type: string}
        voter: {type: boolean}
        replica: {type: boolean, description: It gets no vote until it is promoted.}
        leader: {type: boolean}
        knownLevel: {type: integer, format: int64, description: The highest level that its build knows.}

    Finalized:
      description: The level of the cluster after an upgrade.
      type: object
      required: [level, levelBefore, node]
      properties:
        level: {type: integer, format: int64}
        levelBefore: {type: integer, format: int64, description: The same if there was nothing to raise.}
        node: {type: string, description: The node that responded.}

    Promote:
      description: A request to give a replica a vote.
      type: object
      required: [name]
      properties:
        name: {type: string}

    Transfer:
      description: A request for another leader.
      type: object
      properties:
        to: {type: string, description: "The name of a voter. Without it, any voter."}

    ClusterHealth:
      description: How all members are doing.
      type: object
      required: [members, node]
      properties:
        members: {type: array, items: {$ref: '#/components/schemas/MemberHealth'}}
        node: {type: string, description: The node that responded.}

    MemberHealth:
      description: What a member says about itself.
      allOf:
        - $ref: '#/components/schemas/Member'
        - type: object
          required: [health]
          properties:
            health: {type: string, x-extensible-enum: [ready, not_ready, unknown, unreachable]}
            status: {$ref: '#/components/schemas/Status'}
            traffic: {$ref: '#/components/schemas/Traffic'}
            lag:
              type: object
              additionalProperties: {type: integer, format: int64}
              description: From the leader, how many committed entries each other member lacks.

    Traffic:
      description: What a node has done since its start.
      type: object
      required: [reads, writes, logWrites, grants, refusals, boundsMs]
      properties:
        reads: {$ref: '#/components/schemas/Histogram'}
        writes: {$ref: '#/components/schemas/Histogram'}
        logWrites: {$ref: '#/components/schemas/Histogram'}
        grants: {type: integer, format: int64}
        refusals: {type: integer, format: int64}
        boundsMs:
          type: array
          items: {type: number, format: double}
          description: The bounds of the histograms.

    Histogram:
      description: How many took at most each of `boundsMs`. One more number at the end counts all.
      type: array
      items: {type: integer, format: int64}

    StatusResult:
      description: "`Status` for callers with the right `metrics`, otherwise `ShortStatus`."
      anyOf:
        - $ref: '#/components/schemas/Status'
        - $ref: '#/components/schemas/ShortStatus'

    Status:
      description: What a node knows without asking the others.
      type: object
      required:
        [name, serverId, clusterId, role, build, term, appliedIndex, commitIndex, lastContactMs,
         revision, token, floor, epoch, horizon, requestWindowMs, clockMs, counts, settings, limits,
         freeSpace, storageLow, storageMark, accessControl, insecure, members, logWrites, wallClock]
      properties:
        name: {type: string}
        serverId: {type: string}
        clusterId: {type: string}
        role: {type: string, description: "Such as `leader`, `follower` or `replica`."}
        build: {type: string}
        level: {type: integer, format: int64, description: "The level of the cluster. If absent, it is 1."}
        knownLevel: {type: integer, format: int64, description: The highest level that this build knows.}
        term: {type: integer, format: int64}
        appliedIndex: {type: integer, format: int64}
        commitIndex: {type: integer, format: int64}
        lastContactMs: {type: integer, format: int64}
        leaderName: {type: string}
        leaderAddress: {type: string}
        revision: {type: integer, format: int64}
        token: {type: integer, format: int64, description: The newest token of any resource.}
        floor:
          type: integer
          format: int64
          description: Tokens below this one are stale everywhere.
        epoch: {type: integer, format: int64}
        horizon:
          type: integer
          format: int64
          description: Requests from before this revision may be forgotten.
        requestWindowMs:
          type: integer
          format: int64
          description: For how long the resend of a new request does not run again.
        requestLimit:
          type: integer
          format: int64
          description: >-
            How many requests `maxRequests` allows now. It is absent unless some have short records,
            which count less.
        clockMs: {type: integer, format: int64, description: The cluster's own clock.}
        counts: {$ref: '#/components/schemas/Counts'}
        sizes: {$ref: '#/components/schemas/Sizes'}
        settings: {$ref: '#/components/schemas/Settings'}
        limits: {$ref: '#/components/schemas/Limits'}
        freeSpace:
          type: integer
          format: int64
          description: In bytes, or 0 if the node does not check.
        storageLow: {type: boolean, description: Whether `freeSpace` is below `storageMark` or the disk has no space for the log.}
        storageMark: {type: integer, format: int64}
        accessControl: {type: boolean, description: Whether access control is on.}
        insecure: {type: boolean, description: The node serves a network without TLS.}
        backup: {$ref: '#/components/schemas/Backup'}
        members: {type: array, items: {$ref: '#/components/schemas/Member'}}
        logWrites: {$ref: '#/components/schemas/LogWrites'}
        wallClock: {$ref: '#/components/schemas/WallClock'}
        expiring:
          type: array
          items: {$ref: '#/components/schemas/Expiry'}
          description: The first 20 credentials that need a renewal.
        expiringCount: {type: integer, format: int64, description: How many need one.}
        certificateEndsMs:
          type: object
          additionalProperties: {type: integer, format: int64}
          description: Unix times, for the ports `http` and `raft`.
        troubles: {type: array, items: {$ref: '#/components/schemas/Trouble'}}
        auditReads:
          type: array
          items: {type: string}
          description: The prefixes whose reads the node writes to its audit log. The empty one covers all keys.
        auditLog: {type: boolean, description: Whether the node has an audit log.}
        settingProblems: {type: array, items: {$ref: '#/components/schemas/SettingProblem'}}
        foundsAlone: {type: boolean, description: The node is one of several members and would found a new cluster if it lost its data.}
        encrypted: {type: boolean, description: Whether the data directory is encrypted.}
        encryptedTo: {type: string, description: The public key of the key that opens the data directory. Absent if that is not encrypted.}

    SettingProblem:
      description: A setting of a node that was given, but may not protect anything.
      type: object
      required: [setting, problem, message, advice]
      properties:
        setting: {type: string, description: Such as `encryption-key-file`.}
        problem: {type: string, description: 'Such as `empty`, `quoted` or `no-key`.'}
        message: {type: string}
        advice: {type: string}

    Trouble:
      description: A lasting condition of a node.
      type: object
      required: [kind, message, advice, ageMs]
      properties:
        kind: {type: string, description: Such as `connections` or `member`.}
        message: {type: string}
        advice: {type: string}
        ageMs: {type: integer, format: int64}

    ShortStatus:
      description: The part of the status that everybody may see.
      type: object
      required: [name, revision, clockMs, floor, limits]
      properties:
        floor: {type: integer, format: int64, description: Tokens below it are stale. 0 until the first restore.}
        level: {type: integer, format: int64, description: The level of the cluster.}
        name: {type: string}
        revision: {type: integer, format: int64}
        clockMs: {type: integer, format: int64, description: The cluster's own clock.}
        limits: {$ref: '#/components/schemas/Limits'}
        encrypted: {type: boolean, description: "As in `Status`. Only for callers with the right `backup` or `restore`."}

    Counts:
      description: How much is in the store.
      type: object
      required: [keys, tombstones, fences, locks, waiters, requests, events, bytes, requestBytes]
      properties:
        keys: {type: integer, format: int64}
        tombstones: {type: integer, format: int64}
        fences: {type: integer, format: int64}
        locks: {type: integer, format: int64}
        waiters: {type: integer, format: int64}
        requests: {type: integer, format: int64}
        events: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        requestBytes: {type: integer, format: int64}

    Sizes:
      description: What uses the `bytes` of `counts`.
      type: object
      required: [keys, retained, fences, waiters]
      properties:
        keys: {type: integer, format: int64, description: Keys with their TTLs and the few earlier values that every key has.}
        retained: {type: integer, format: int64, description: Values and deleted keys that only a retention keeps.}
        fences: {type: integer, format: int64, description: 'Fences, the locks that are held, and the marks of `require`.'}
        waiters: {type: integer, format: int64, description: 'Waiters, and the values and slots that acquires have asked for.'}

    Settings:
      description: The limits that the operator chose for the cluster. Sizes are in bytes.
      type: object
      required: [requestRetentionMs, maxRequests, history, maxValue, maxSize]
      properties:
        requestRetentionMs: {type: integer, format: int64}
        maxRequests: {type: integer, format: int64}
        history: {type: integer, format: int64}
        maxValue: {type: integer, format: int64}
        maxSize: {type: integer, format: int64}

    Limits:
      description: The limits for requests.
      type: object
      required:
        [maxKeyBytes, maxValueBytes, maxTxnOps, maxTxnBytes, maxReasonBytes, maxPastBytes,
         maxHolderBytes, minTtlMs, maxTtlMs, maxWaitMs, maxPage, maxWatchers]
      properties:
        maxKeyBytes: {type: integer, format: int64}
        maxValueBytes: {type: integer, format: int64}
        maxTxnOps: {type: integer, format: int64}
        maxTxnBytes: {type: integer, format: int64}
        maxReasonBytes: {type: integer, format: int64}
        maxPastBytes:
          type: integer
          format: int64
          description: For all earlier values of a key together.
        maxHolderBytes: {type: integer, format: int64}
        minTtlMs: {type: integer, format: int64}
        maxTtlMs: {type: integer, format: int64}
        maxWaitMs: {type: integer, format: int64}
        maxPage: {type: integer, format: int64}
        maxWatchers: {type: integer, format: int64}

    Backup:
      description: The backups that a node makes by itself.
      type: object
      required: [intervalMs, failures]
      properties:
        intervalMs: {type: integer, format: int64}
        lastAt: {type: string, format: date-time}
        revision: {type: integer, format: int64}
        bytes: {type: integer, format: int64}
        failures: {type: integer, format: int64}
        failed: {type: string, description: Why the latest attempt failed.}
        encrypted: {type: boolean, description: The node encrypts its backups.}

    LogWrites:
      description: How long the node's log writes took in the last 30 seconds.
      type: object
      required: [count, typicalUs, slowestUs]
      properties:
        count: {type: integer, format: int64}
        typicalUs: {type: integer, format: int64}
        slowestUs: {type: integer, format: int64}

    WallClock:
      description: The clock of the node's machine.
      type: object
      required: [nowMs, steps]
      properties:
        nowMs: {type: integer, format: int64, description: Unix time.}
        steps:
          type: integer
          format: int64
          description: How often it has jumped since the node started.
        lastStepMs: {type: integer, format: int64, description: Negative if it was set back.}
        lastStepAgoMs: {type: integer, format: int64}

    Joiner:
      description: A node that asks to become a member.
      type: object
      required: [name, serverId, raftAddress]
      properties:
        name: {type: string}
        serverId: {type: string}
        raftAddress: {type: string}
        replica: {type: boolean, description: It joins without a vote.}

    Joined:
      description: The response to a join.
      type: object
      required: [clusterId, servers]
      properties:
        clusterId: {type: string}
        servers: {type: array, items: {type: string}, description: The server IDs of the members.}

    Hello:
      description: Who a node is. A member tells strangers only its name.
      type: object
      required: [name, fresh]
      properties:
        name: {type: string}
        serverId: {type: string}
        clusterId: {type: string}
        raftAddress: {type: string}
        servers: {type: array, items: {type: string}, description: The server IDs of the members.}
        knownLevel: {type: integer, format: int64, description: The highest level that its build knows.}
        fresh: {type: boolean, description: It belongs to no cluster yet.}
        replica: {type: boolean, description: "It is fresh, and wants to join as a replica."}
        unlisted: {type: boolean, description: "It belongs to a cluster, and the asker does not."}
