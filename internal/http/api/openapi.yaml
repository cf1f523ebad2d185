openapi: 3.1.0
info:
  title: Holdfast
  version: "1.0.0"
  summary: A lock service over HTTP.
  description: |
    Holdfast is a distributed lock service. A request locks all its keys or none, for one owner at a time. Another owner is
    refused, with the owners that block it, or waits in a queue. Each grant has a version (fencing token), a number that only
    grows, so that the resource behind the lock can refuse an owner whose hold has ended.

    Bodies are read as JSON in UTF-8 whatever their `Content-Type` says; a byte-order mark is ignored. Unknown and repeated
    fields are refused, and so are unknown and repeated query parameters; the message names them. A field that is null counts as
    not given. Whole numbers may have any JSON notation, such as `5000`, `5000.0` or `5e3`, and are exact; answers have plain
    digits. All durations are whole milliseconds, rounded down in answers. Sizes of strings are in bytes of UTF-8. A path that
    has `GET` answers `HEAD` too.

    A server with an `--auth-file` requires a token from it as `Authorization: Bearer …` for every call except `/ping`, `/healthz`,
    `/readyz`, the page and this document. Without a valid token it answers 401 (`unauthenticated`), and without the right to a call
    403 (`forbidden`). Lists and events then show only the keys that the token may list or watch, and the cycle of a deadlock has
    `(hidden)` in place of names that it may not see.

    Every answer is JSON, except those of `/ping`, `/events`, `/backup`, `/metrics`, the page and this document. Every refusal has
    the schema `Error`, also if the server refuses the request before it reads the path:

    - 400 (`invalid`): the request is malformed.
    - 403 (`forbidden`): a browser sent it from another origin, or the service listens on localhost and `Host` is another name.
    - 404 (`not_found`), 405 (`method_not_allowed`, with `Allow`).
    - 417 (`invalid`): an `Expect` other than `100-continue`.
    - 429 (`limit`): there are more connections than allowed. Over TLS the connection is closed without an answer.
    - 431 (`too_large`): the header is over 64 KiB, or the configured limit. Over HTTP/2 the answer is a line of HTML and not JSON,
      or the connection is closed.
    - 501 (`invalid`): a `Transfer-Encoding` other than chunked.
    - 505 (`invalid`): another version of HTTP.

    A program that calls these operations by itself, or with a client made from this document, has four more things to do. The
    clients for Go, TypeScript and Python and `holdfast run` do them; "What a client has to do" in docs/http-tutorial.md has the details:

    - **Renew.** [Extend](#/locks/extend) after each third of `exp`, for as long as the work lasts.
    - **Repeat safely.** If no answer comes, or a 503, send the same [lock](#/locks/lock) again, with the same `uid`. Each piece of work has
      its own `uid`.
    - **Withdraw.** Whoever gives up a lock request closes its connection, or behind a proxy [withdraws](#/locks/withdraw) it.
    - **Treat a hold as lost in time.** Stop the work when a token is `lost`, or nine tenths of `exp` after the last lock or extension
      that succeeded was sent. Show the [version](#/locks/lock) to what the lock protects.

    A request may carry an id in `X-Request-Id`, 1 to 128 visible ASCII characters, or a `traceparent` of W3C Trace Context. The
    answer has the id, or the trace-id, as `X-Request-Id`, and the server's log has it, too. A malformed one counts as absent.

    Every answer of a server that has started has the name of its service as `Holdfast-Service`. Servers with different names share
    no locks. So a client that has several servers uses none with another name than the first one had.
servers:
  - url: /
security:
  - {}
  - bearer: []
tags:
  - name: locks
    description: Lock, check, extend and unlock keys, and follow events.
  - name: node
    description: The calls of the Node service that Holdfast replaces, on the same locks. docs/legacy-api.md explains the migration.
  - name: looking
    description: List holders and waiters, and release holds by force.
  - name: cluster
    description: The nodes of a cluster.
  - name: process
    description: Health, metrics and backups of the server.
paths:
  /lock:
    post:
      tags: [locks]
      operationId: lock
      summary: Lock all keys, or none.
      description: |
        If the uid holds the keys already, the request extends its holds, and the answer has the same version. So a request whose
        answer was lost can be sent again.
      parameters:
        - name: Holdfast-Request
          in: header
          description: |
            An id by which the client can withdraw the request, see `/withdraw`. It is random, a new one for each request, and the
            same when a request is sent again. Servers of older versions ignore it.
          schema: {$ref: "#/components/schemas/RequestID"}
        - name: Holdfast-Keep-Place
          in: header
          description: |
            `true`, with `Holdfast-Request`: when the connection is closed, the request keeps its place in the queue for a moment, and
            the client can send it again. Servers of older versions ignore it.
          schema: {type: string, const: "true"}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/LockRequest"}
      responses:
        "200":
          description: All keys are held. The tokens have the order of the request.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Grant"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "409": {$ref: "#/components/responses/Refused"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "499": {$ref: "#/components/responses/Cancelled"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /unlock:
    post:
      tags: [locks]
      operationId: unlock
      summary: Release holds by their tokens.
      description: |
        A hold is released only by its own uid, key and version. Tokens of another uid, and those whose hold has ended, are
        left out of `unlocked`; that is no error. `returned` has the tokens whose holds an earlier unlock has released.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/UnlockRequest"}
      responses:
        "200":
          description: The keys that this call released, in the order given.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Unlocked"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /check:
    post:
      tags: [locks]
      operationId: check
      summary: Is at least one of the keys held?
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/CheckRequest"}
      responses:
        "200":
          description: Whether at least one of the keys is held.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Checked"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /extend:
    post:
      tags: [locks]
      operationId: extend
      summary: Renew the time to live of holds.
      description: An extension never makes a hold expire earlier.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/ExtendRequest"}
      responses:
        "200":
          description: The holds that were extended, and the tokens whose hold has ended.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Extension"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /withdraw:
    post:
      tags: [locks]
      operationId: withdraw
      summary: Withdraw a lock request.
      description: |
        For clients behind a proxy, which may keep from the server that a client has closed its connection. It withdraws the lock
        requests of the uid with this id, which was in the header `Holdfast-Request` or, on the stream, in the field `request`. They
        may be at any server of the service. One that waits leaves the queue. One
        that was granted within the last minute loses what it has newly taken, unless the owner has locked or extended that again
        since; after an upgrade the owner has its shared hold again. One that arrives within the next minute is refused with
        status 499. The caller needs the right to lock the keys of the request. Servers of older versions answer 404.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/WithdrawRequest"}
      responses:
        "200":
          description: |
            Whether there was such a request, and it has left nothing. Another request of the same uid may keep the key. `false` means
            that the servers cannot say: they do not know the request, its outcome is unknown, or the leader of the cluster has changed
            since the grant.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Withdrawn"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /api/lock:
    post:
      tags: [node]
      operationId: nodeLock
      summary: Lock all keys, or none, as the Node service did.
      description: |
        The request never waits. If a key is held, the answer has status 200 and an `error`. Unknown fields are ignored, so `wait`
        and the other fields of `/lock` have no effect. In a form, `keys` may be repeated.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NodeLockRequest"}
          application/x-www-form-urlencoded:
            schema: {$ref: "#/components/schemas/NodeLockRequest"}
      responses:
        "200":
          description: The tokens of the keys, or an `error` if they are locked by another owner.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/NodeLocked"}
        "400": {$ref: "#/components/responses/NodeInvalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /api/unlock:
    post:
      tags: [node]
      operationId: nodeUnlock
      summary: Release holds, as the Node service did.
      description: |
        The tokens of `/api/lock` are called `keys` here.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NodeUnlockRequest"}
      responses:
        "200":
          description: The keys that this call released, in the order given.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Unlocked"}
        "400": {$ref: "#/components/responses/NodeInvalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /api/check:
    post:
      tags: [node]
      operationId: nodeCheck
      summary: Is at least one of the keys held? The answer is that of the Node service.
      description: |
        In a form, `keys` may be repeated.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: "#/components/schemas/NodeCheckRequest"}
          application/x-www-form-urlencoded:
            schema: {$ref: "#/components/schemas/NodeCheckRequest"}
      responses:
        "200":
          description: Whether at least one of the keys is held.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Checked"}
        "400": {$ref: "#/components/responses/NodeInvalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "413": {$ref: "#/components/responses/TooLarge"}
        "415": {$ref: "#/components/responses/UnsupportedMediaType"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /locks:
    get:
      tags: [looking]
      operationId: list
      summary: List the keys that have holders or waiters, or one of them.
      parameters:
        - name: key
          in: query
          description: |
            Only this key: the page has its lock, or none if it is free. The caller must have the right to list it. Servers of older
            versions refuse this parameter.
          schema: {$ref: "#/components/schemas/Key"}
        - name: prefix
          in: query
          description: Only keys with this prefix.
          schema: {type: string, maxLength: 512}
        - name: uid
          in: query
          description: Only keys that this uid holds or waits for.
          schema: {$ref: "#/components/schemas/UID"}
        - name: waited
          in: query
          description: Only keys that have a queue. The default is false.
          schema: {type: boolean}
        - name: search
          in: query
          description: |
            Only locks that contain this text, in upper or lower case, anywhere in the key, or in the uid or the note of a holder or
            waiter. The server reads all locks for a search, one search at a time.
          schema: {type: string, maxLength: 1024}
        - name: sort
          in: query
          description: |
            The order of the locks: by key, the longest held first, those that expire first, or the longest queue first. Only the
            order by key, which is the default, has further pages. For the others the server reads all locks.
            `problems` puts locks with waiters first, then locks whose owner is at least a second overdue with a renewal;
            older servers reject that value.
          schema: {type: string, enum: [key, held, exp, queue, problems]}
        - name: waiters
          in: query
          description: |
            The most waiters of each lock. Without it all of them are in the answer. They are the first of the queue; but with `uid`
            or `search`, up to half of them are the first that match, and each has its `position` if others between them are left out.
          schema: {type: integer, minimum: 1, maximum: 1000}
        - name: limit
          in: query
          description: The most locks in the answer. The default is 100.
          schema: {type: integer, minimum: 1, maximum: 1000}
        - name: after
          in: query
          description: Only keys after this one, in the order of their bytes. It is the `next` of the previous answer.
          schema: {type: string, maxLength: 512}
      responses:
        "200":
          description: A page of locks.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Page"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
    delete:
      tags: [looking]
      operationId: forceNamed
      summary: Release the holds of all owners on one key.
      description: |
        Give `max_version`. Without it the request releases all holds that exist when it arrives. A client, library or proxy that
        sends it again after a broken connection then releases the hold of the next owner.
      parameters:
        - name: key
          in: query
          required: true
          schema: {$ref: "#/components/schemas/Key"}
        - $ref: "#/components/parameters/Reason"
        - $ref: "#/components/parameters/MaxVersion"
        - $ref: "#/components/parameters/ForceUID"
        - $ref: "#/components/parameters/AsOf"
      responses:
        "200":
          description: The holds that ended.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Released"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /locks/{key}:
    parameters:
      - name: key
        in: path
        required: true
        description: The key, percent-encoded as one segment. A slash in it becomes `%2F`.
        schema: {$ref: "#/components/schemas/Key"}
    get:
      tags: [looking]
      operationId: get
      deprecated: true
      summary: The holders and the waiters of one key.
      description: |
        `GET /locks?key=…` reads every key. In a path, some generated clients send another one if it contains `/`, `?`, `#` or `%`,
        browsers resolve `.` and `..` as directories, and some proxies decode `%2F`. This path stays.
      parameters:
        - name: limit
          in: query
          description: The most waiters in the answer, the first of the queue. Without it all of them are there.
          schema: {type: integer, minimum: 1, maximum: 1000}
      responses:
        "200":
          description: The state of the key. Both lists are empty if it has neither holders nor waiters.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Lock"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
    delete:
      tags: [looking]
      operationId: force
      deprecated: true
      summary: Release the holds of all owners on one key. The path has the key.
      description: |
        The same as `DELETE /locks?key=…`, which releases the right key with every client: see `GET` of this path. It needs `max_version`
        as much. This path stays.
      parameters:
        - $ref: "#/components/parameters/Reason"
        - $ref: "#/components/parameters/MaxVersion"
        - $ref: "#/components/parameters/ForceUID"
        - $ref: "#/components/parameters/AsOf"
      responses:
        "200":
          description: The holds that ended.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Released"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /locks/{key}/history:
    parameters:
      - name: key
        in: path
        required: true
        description: The key, percent-encoded as one segment. A slash in it becomes `%2F`.
        schema: {$ref: "#/components/schemas/Key"}
    get:
      tags: [looking]
      operationId: keyHistory
      deprecated: true
      summary: The last owners of one key, the requests that gave up, and the deadlocks.
      description: The same as `/history?key=…`, which works with every key. This path stays. Servers of older versions answer 404.
      parameters:
        - $ref: "#/components/parameters/HistoryUID"
        - $ref: "#/components/parameters/HistorySearch"
        - $ref: "#/components/parameters/HistoryFrom"
        - $ref: "#/components/parameters/HistoryUntil"
        - $ref: "#/components/parameters/HistoryLimit"
        - $ref: "#/components/parameters/HistoryAfter"
      responses:
        "200":
          description: A page of the history of the key. The lists are empty if the server remembers nothing of it.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /history:
    get:
      tags: [looking]
      operationId: history
      summary: Who held which key, and when.
      description: |
        Each server remembers past holds, requests that left a queue without a grant, and refused deadlocks, up to a configured size.
        The keys that are locked most often lose their entries first. The caller sees the keys that it may list, and a deadlock if it
        may list every key in its cycle. Servers of older versions answer 404.
      parameters:
        - name: key
          in: query
          description: Only this key.
          schema: {$ref: "#/components/schemas/Key"}
        - name: prefix
          in: query
          description: Only keys with this prefix.
          schema: {type: string, maxLength: 512}
        - name: by
          in: query
          description: |
            One key after the other, which is the quickest way to read the whole history. Each page has everything of some keys, and may
            have more entries than `limit`. For each key, the last hold is first. Only `prefix` can be combined with it.
          schema: {type: string, enum: [key]}
        - $ref: "#/components/parameters/HistoryUID"
        - $ref: "#/components/parameters/HistorySearch"
        - $ref: "#/components/parameters/HistoryFrom"
        - $ref: "#/components/parameters/HistoryUntil"
        - $ref: "#/components/parameters/HistoryLimit"
        - $ref: "#/components/parameters/HistoryAfter"
      responses:
        "200":
          description: A page of the history.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/History"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /contention:
    get:
      tags: [looking]
      operationId: contention
      summary: Which locks cost the time? The prefixes of keys with the longest waiting.
      description: |
        The times that requests have spent in queues within the last day, by the beginning of the key up to the first slash or colon.
        A key without one counts alone. A request that waits for several keys counts for each of them. The caller sees a prefix if it
        may list every key that begins so. Servers of older versions answer 404.
      parameters:
        - name: from
          in: query
          description: Only waits that ended since then, or last. The answer says in `since` from when on it has counted.
          schema: {type: string, format: date-time}
        - name: limit
          in: query
          description: The most prefixes in the answer. The default is 100.
          schema: {type: integer, minimum: 1, maximum: 1000}
      responses:
        "200":
          description: The prefixes, the one with the longest waiting first.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Contention"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /jobs:
    get:
      tags: [looking]
      operationId: jobs
      summary: List jobs with their last outcome, failed jobs first.
      description: |
        A job is work that is guarded by `holdfast run --done` or by `once` in a client library. The server derives its runs from the
        history and the current locks, so a job disappears when the history has dropped its runs. The response covers the keys that
        the caller may list. A server that keeps no history responds with 404, and so do older versions.
      parameters:
        - name: prefix
          in: query
          description: Only runs whose key starts with this prefix.
          schema: {type: string, maxLength: 512}
        - name: limit
          in: query
          description: The maximum number of jobs in the response. The default is 100.
          schema: {type: integer, minimum: 1, maximum: 1000}
      responses:
        "200":
          description: The jobs.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Jobs"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /count:
    get:
      tags: [looking]
      operationId: count
      summary: The numbers of holds and of waiting requests.
      description: |
        The numbers are those of the server that answers, and may be slightly out of date. Over Redis an expired hold counts until
        it is removed, which takes about a second at most.
      responses:
        "200":
          description: The number of holds, and of requests in the queue.
          content:
            application/json:
              schema: {$ref: "#/components/schemas/Count"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /version:
    get:
      tags: [process]
      operationId: version
      summary: The version of the server.
      description: Any authenticated caller may read it. Older servers respond with 404.
      responses:
        "200":
          description: The version of the server that responds.
          content:
            application/json:
              schema:
                type: object
                required: [version]
                properties:
                  version: {type: string, description: "The release, as `holdfast --version` prints it; empty if unknown."}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /ping:
    get:
      tags: [process]
      operationId: ping
      security: []
      summary: Answer pong.
      responses:
        "200":
          description: The word pong.
          content:
            text/plain:
              schema: {type: string, const: pong}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
  /healthz:
    get:
      tags: [process]
      operationId: healthz
      security: []
      summary: Is the process healthy?
      responses:
        "200":
          description: It is.
          content:
            application/json:
              schema:
                type: object
                required: [status]
                properties:
                  status: {type: string, const: ok}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
  /events:
    get:
      tags: [locks]
      operationId: events
      summary: Follow events, as server-sent events.
      description: |
        Each event is one object in the field `data`. Its `type` is also in the field `event`, and the field `id` has a number that grows. A client that reconnects with `Last-Event-ID` gets the
        events that it has missed, or an event `gap` if the server does not have them any more. Comments keep the stream open while
        there are no events. While hundreds of clients follow many events, they get them several at a time, up to 0.1 s later.
      parameters:
        - {name: prefix, in: query, schema: {type: string, maxLength: 512}, description: Only keys with this prefix.}
        - {name: uid, in: query, schema: {type: string, minLength: 1, maxLength: 256}, description: Only events of this owner.}
        - {name: Last-Event-ID, in: header, schema: {type: string}, description: The id of the last event seen.}
      responses:
        "200":
          description: A stream that lasts until the client closes it.
          content:
            text/event-stream:
              schema: {$ref: "#/components/schemas/Event"}
              x-ogen-raw-response: true # ogen has no typed streams for servers, and then leaves out the call
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /stream:
    get:
      tags: [locks]
      operationId: stream
      summary: A WebSocket that carries any number of calls at once.
      description: |
        A message is one request or an array of up to 4096, and at most as large as a body. A request is the body of the HTTP call
        with two more fields: `id`, a number from 1 on, and `op` (`lock`, `unlock`, `extend`, `check`). Its answer is the body of the
        HTTP answer with the fields `id` and `status`. Answers arrive in any order, singly or in an array:
        `{"id":1,"op":"lock","uid":"u","keys":"a"}`, `{"id":1,"status":200,"tokens":[{"key":"a","version":17}],"exp":1000}`.
        Where an HTTP answer has the header `Retry-After`, a refusal has the field `retry_after`, in seconds. An answer with the id 0
        belongs to a message or request without a readable id, or with the id of a request in flight.

        `{"id":1,"op":"cancel"}` cancels request 1. That is still answered exactly once: with `cancelled`, status 499, unless its
        result came first.

        With `"bind":true`, a lock or extend binds its holds to the connection. When the connection has ended, they are released
        after `grace` ms, a field of the answer, unless they were locked or extended in the meantime. docs/websocket-protocol.md has more.

        A lock can have an id in the field `request`, by which `/withdraw` withdraws it, if the header `Holdfast-Fields` of the
        answer contains `request`. Servers of older versions refuse the field. `traceparent`, of W3C Trace Context, is such a field of
        all requests.
      parameters:
        - name: Holdfast-Keep-Place
          in: header
          description: "`true`: when the connection ends, its lock requests keep their places in the queues for a moment."
          schema: {type: string, const: "true"}
      responses:
        "101":
          description: The WebSocket is open (RFC 6455).
          headers:
            Holdfast-Fields:
              description: The optional fields of requests that the server knows, separated by commas.
              schema: {type: string, const: "request, traceparent"}
            Holdfast-Max-Message:
              description: The maximum size in bytes of a message to the server.
              schema: {type: integer}
            Holdfast-Service:
              description: The name of the service, as in every answer.
              schema: {type: string, pattern: "^[A-Za-z0-9._-]{1,64}$"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "429": {$ref: "#/components/responses/LimitReached"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /backup:
    get:
      tags: [process]
      operationId: backup
      summary: The whole state of the durable store, for `holdfast restore`.
      parameters:
        - $ref: "#/components/parameters/Reason"
      responses:
        "200":
          description: The state in the store's own format, with a checksum.
          content:
            application/octet-stream:
              schema: {type: string}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /cluster:
    get:
      tags: [cluster]
      operationId: cluster
      summary: The nodes, as the node that answers sees them. The call needs no leader.
      parameters:
        - name: optional
          in: query
          description: A server that is not a node of a cluster then answers 204, and not 404. The default is false.
          schema: {type: boolean}
      responses:
        "200": {$ref: "#/components/responses/Nodes"}
        "204":
          description: The server is not a node of a cluster, and the request has `optional=true`.
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /cluster/nodes/{id}:
    delete:
      tags: [cluster]
      operationId: removeNode
      summary: Remove a node from the cluster. The node stops.
      parameters:
        - name: id
          in: path
          required: true
          schema: {type: string}
        - $ref: "#/components/parameters/Reason"
      responses:
        "200": {$ref: "#/components/responses/Nodes"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /cluster/step-down:
    post:
      tags: [cluster]
      operationId: stepDown
      summary: Transfer the leadership to another node. The request has no body.
      parameters:
        - $ref: "#/components/parameters/Reason"
      responses:
        "200": {$ref: "#/components/responses/Nodes"}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /readyz:
    get:
      tags: [process]
      operationId: readyz
      security: []
      summary: Can the server serve requests?
      description: >-
        A node of a cluster also says no until it is a voter and has copied the state that was there when it started. For the health
        checks of HAProxy, `OPTIONS` is answered as `GET`, here and at `/healthz` and `/ping`. A refusal gives the reason. A server with access control gives it only to a caller with a valid token.
      responses:
        "200":
          description: It can.
          content:
            application/json:
              schema:
                type: object
                required: [status]
                properties:
                  status: {type: string, const: ready}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /metrics:
    get:
      tags: [process]
      operationId: metrics
      summary: Metrics for Prometheus. docs/metrics.md explains each.
      responses:
        "200":
          description: The text format of Prometheus, or another of its formats if the client prefers that.
          content:
            text/plain:
              schema: {type: string}
        "400": {$ref: "#/components/responses/Invalid"}
        "401": {$ref: "#/components/responses/Unauthenticated"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
        "503": {$ref: "#/components/responses/Unavailable"}
  /openapi.yaml:
    get:
      tags: [process]
      operationId: openapi
      security: []
      summary: This document.
      responses:
        "200":
          description: OpenAPI 3.1.
          content:
            application/yaml:
              schema: {type: string}
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
  /:
    get:
      tags: [looking]
      operationId: page
      security: []
      summary: The page that shows the locks in a browser.
      description: |
        Clients that accept `text/html` get the page, others a few lines of text with a first request and where to read on. The page sends requests only to
        this server, and only those in this document. The page and its files have a strict `Content-Security-Policy`, and an `ETag`
        for conditional requests.
      responses:
        "200":
          description: HTML, or text.
          content:
            text/html:
              schema: {type: string}
            text/plain:
              schema: {type: string}
        "304":
          description: It has not changed.
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
  /ui/{file}:
    get:
      tags: [looking]
      operationId: file
      security: []
      summary: A file of the page.
      parameters:
        - name: file
          in: path
          required: true
          description: The name of a file, such as main.js.
          schema: {type: string, minLength: 1}
      responses:
        "200":
          description: The file.
          content:
            text/html:
              schema: {type: string}
            text/css:
              schema: {type: string}
            text/javascript:
              schema: {type: string}
            image/svg+xml:
              schema: {type: string}
        "304":
          description: It has not changed.
        "400": {$ref: "#/components/responses/Invalid"}
        "403": {$ref: "#/components/responses/Forbidden"}
        "404": {$ref: "#/components/responses/NotFound"}
components:
  securitySchemes:
    bearer:
      type: http
      scheme: bearer
      description: |
        A token from the server's `--auth-file`. A client certificate can replace it. A server without such a file allows every
        call to every client.
  parameters:
    Reason:
      name: reason
      in: query
      description: The reason, for the audit log. At most 1024 bytes of UTF-8.
      schema: {type: string, maxLength: 1024}
    MaxVersion:
      name: max_version
      in: query
      description: |
        The newest version that the caller has seen on the key. Only holds up to this version are released, so that the request can
        be sent again. Servers of older versions refuse this parameter.
      schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
    ForceUID:
      name: uid
      in: query
      description: Release only the hold of this owner.
      schema: {$ref: "#/components/schemas/UID"}
    AsOf:
      name: as_of
      in: query
      description: |
        Holds that were extended since then stay. It is the `as_of` of a list. If the server was restarted in the meantime, or another one
        became the leader, the answer is 400.
      schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
    HistoryUID:
      name: uid
      in: query
      description: Only this owner.
      schema: {$ref: "#/components/schemas/UID"}
    HistorySearch:
      name: search
      in: query
      description: Only with this text, in upper or lower case, anywhere in the key, an owner or a note.
      schema: {type: string, maxLength: 1024}
    HistoryFrom:
      name: from
      in: query
      description: |
        Only what was there at this time or later, waiting included. With the same time in `from` and `until`, the answer has the
        holds and the waiters of that moment.
      schema: {type: string, format: date-time}
    HistoryUntil:
      name: until
      in: query
      description: Only what was there at this time or earlier.
      schema: {type: string, format: date-time}
    HistoryLimit:
      name: limit
      in: query
      description: The most entries in all lists of the answer together. The default is 100.
      schema: {type: integer, minimum: 1, maximum: 1000}
    HistoryAfter:
      name: after
      in: query
      description: The `next` of the previous answer.
      schema: {type: string, maxLength: 64}
  schemas:
    Key:
      type: string
      description: The name that is locked. There is no hierarchy, and a slash has no meaning. At most 512 bytes.
      minLength: 1
      maxLength: 512
      pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
    UID:
      type: string
      description: |
        The owner. All clients with the same uid are one owner. At most 256 bytes.

        Use a new uid for each lock. Reusing a uid after an unlock with an unknown outcome is unsafe: the network may deliver
        that unlock after the next lock request, and it then ends the new lock.
      minLength: 1
      maxLength: 256
      pattern: '^[^\x00-\x1f\x7f-\x9f]*$'
    Mode:
      type: string
      description: An exclusive hold, which is the default, shares its key with no other, a shared one with other shared holds.
      enum: [exclusive, shared]
    Limit:
      type: integer
      description: The most owners that may share the key, this one included. Only for the mode shared.
      minimum: 1
      maximum: 1000000
    Note:
      type: string
      description: The purpose of the lock. Refusals of other owners and lists show it. At most 1024 bytes.
      maxLength: 1024
    Version:
      type: integer
      description: |
        The fencing token of a grant. It is from one counter for the whole service, which only grows, so no version is used twice.

        Versions have 16 digits. A request may have the version as a string of digits, for clients whose JSON library rounds large
        numbers. A number that seems to be rounded, such as `1.7979136968323e+15`, is refused with `invalid` if it names no hold.
        Answers have numbers.
      format: int64
      minimum: 0
      maximum: 9007199254740991
    Exp:
      type: integer
      description: The time to live of a hold, in ms. The server's configuration has the default, which is 1000 unless it is set.
      minimum: 1
      maximum: 86400000
    Left:
      type: integer
      description: The time that a hold has left at the moment of the answer, in ms, rounded down.
      minimum: 0
    Token:
      type: object
      description: The key and the version that identify one hold.
      required: [key, version]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        version: {$ref: "#/components/schemas/Version"}
      additionalProperties: false
    Ask:
      type: object
      description: A key with its own mode or limit.
      required: [key]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        mode: {anyOf: [{$ref: "#/components/schemas/Mode"}, {type: "null"}]}
        limit: {anyOf: [{$ref: "#/components/schemas/Limit"}, {type: "null"}]}
      additionalProperties: false
    LockRequest:
      type: object
      required: [uid, keys]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        keys:
          description: The keys to lock, 1 to 256 different ones. A repeated key counts once, and must have the same mode and limit each time.
          oneOf:
            - {$ref: "#/components/schemas/Key"}
            - type: array
              minItems: 1
              items:
                oneOf:
                  - {$ref: "#/components/schemas/Key"}
                  - {$ref: "#/components/schemas/Ask"}
        exp: {anyOf: [{$ref: "#/components/schemas/Exp"}, {type: "null"}]}
        mode:
          description: For all keys without their own mode.
          anyOf: [{$ref: "#/components/schemas/Mode"}, {type: "null"}]
        limit:
          description: For all keys without their own limit, except exclusive ones.
          anyOf: [{$ref: "#/components/schemas/Limit"}, {type: "null"}]
        wait:
          type: [integer, "null"]
          description: How long to wait in the queue, in ms. Without it the request does not wait.
          minimum: 0
          maximum: 86400000
        note: {anyOf: [{$ref: "#/components/schemas/Note"}, {type: "null"}]}
        within:
          type: [array, "null"]
          description: |
            The uids of the holds inside which the caller asks, at most 16 different ones. While the request waits, a deadlock
            through one of these holds is found as if the caller had it under its own uid. Uids that its token may not use are
            ignored.
          items: {$ref: "#/components/schemas/UID"}
      additionalProperties: false
      examples:
        - {uid: billing-7, keys: invoice/2031, exp: 10000, wait: 60000, note: monthly run}
        - {uid: reader-1, keys: [{key: table/a, mode: shared, limit: 4}, log/a]}
    Tokens:
      type: array
      description: 1 to 256 tokens.
      minItems: 1
      maxItems: 256
      items: {$ref: "#/components/schemas/Token"}
    UnlockRequest:
      type: object
      required: [uid, tokens]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        tokens: {$ref: "#/components/schemas/Tokens"}
      additionalProperties: false
    ExtendRequest:
      type: object
      required: [uid]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        tokens:
          description: The holds to extend. Without it, all holds of the uid are extended.
          anyOf: [{$ref: "#/components/schemas/Tokens"}, {type: "null"}]
        exp: {anyOf: [{$ref: "#/components/schemas/Exp"}, {type: "null"}]}
      additionalProperties: false
    CheckRequest:
      type: object
      required: [keys]
      properties:
        keys:
          oneOf:
            - {$ref: "#/components/schemas/Key"}
            - type: array
              minItems: 1
              maxItems: 256
              items: {$ref: "#/components/schemas/Key"}
      additionalProperties: false
    RequestID:
      type: string
      description: The id of a lock request, 16 to 64 characters.
      pattern: '^[A-Za-z0-9_-]{16,64}$'
    WithdrawRequest:
      type: object
      required: [uid, request]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        request: {$ref: "#/components/schemas/RequestID"}
      additionalProperties: false
    NodeKeys:
      description: One key or several.
      anyOf:
        - {$ref: "#/components/schemas/Key"}
        - type: array
          minItems: 1
          items: {$ref: "#/components/schemas/Key"}
    Digits:
      type: string
      description: A whole number as text. An empty one counts as not given.
      pattern: '^\s*[0-9]*\s*$'
    NodeLockRequest:
      type: object
      required: [uid, keys]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        keys: {$ref: "#/components/schemas/NodeKeys"}
        exp:
          anyOf:
            - {$ref: "#/components/schemas/Exp"}
            - {$ref: "#/components/schemas/Digits"}
            - {type: "null"}
      additionalProperties: true
    NodeUnlockRequest:
      type: object
      required: [uid, keys]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        keys:
          type: array
          maxItems: 256
          items:
            type: object
            required: [key, version]
            properties:
              key: {$ref: "#/components/schemas/Key"}
              version:
                anyOf:
                  - {$ref: "#/components/schemas/Version"}
                  - {$ref: "#/components/schemas/Digits"}
            additionalProperties: true
      additionalProperties: true
    NodeCheckRequest:
      type: object
      required: [keys]
      properties:
        keys: {$ref: "#/components/schemas/NodeKeys"}
      additionalProperties: true
    NodeLocked:
      type: object
      required: [lock]
      properties:
        lock:
          oneOf:
            - type: object
              required: [tokens]
              properties:
                tokens:
                  type: array
                  items: {$ref: "#/components/schemas/Token"}
            - type: object
              required: [error]
              properties:
                error: {type: string, const: locked}
    NodeError:
      type: object
      required: [message, name, type]
      properties:
        message: {$ref: "#/components/schemas/Message"}
        name: {type: string, const: HandleError}
        type: {type: string, const: BAD_REQUEST}
    Grant:
      type: object
      required: [tokens, exp]
      properties:
        tokens:
          type: array
          items: {$ref: "#/components/schemas/Token"}
        exp: {$ref: "#/components/schemas/Left"}
      examples:
        - {tokens: [{key: a, version: 17}, {key: b, version: 17}], exp: 1000}
    Unlocked:
      type: object
      required: [unlocked]
      properties:
        unlocked:
          type: array
          items: {$ref: "#/components/schemas/Key"}
        returned:
          type: array
          description: |
            The tokens of this request that the same uid had unlocked before, if there are any: a proxy or an HTTP library may have
            sent the request twice. Their holds were released, and did not expire. Servers remember only the tokens that were
            unlocked last.
          items: {$ref: "#/components/schemas/Token"}
    Checked:
      type: object
      required: [locked]
      properties:
        locked: {type: boolean}
    Withdrawn:
      type: object
      required: [withdrawn]
      properties:
        withdrawn: {type: boolean}
    Extension:
      type: object
      required: [tokens, lost, exp]
      properties:
        tokens:
          type: array
          description: The holds that were extended.
          items: {$ref: "#/components/schemas/Token"}
        lost:
          type: array
          description: The tokens whose hold has ended.
          items: {$ref: "#/components/schemas/Token"}
        exp:
          description: The time left of the hold that expires first; 0 if there is none.
          $ref: "#/components/schemas/Left"
        restricted:
          description: |
            Set in each answer to a request without tokens if the caller may not lock all keys. Then only holds on keys that it may
            lock were extended, whether or not there are others.
          type: boolean
          const: true
        skipped:
          type: array
          description: Only with `restricted`. The holds that were not extended, as far as the caller may list them.
          items: {$ref: "#/components/schemas/Token"}
    Page:
      type: object
      required: [locks]
      properties:
        locks:
          type: array
          items: {$ref: "#/components/schemas/Lock"}
        next:
          description: The `after` of the request for the next page. The last page has none.
          $ref: "#/components/schemas/Key"
    Count:
      type: object
      required: [holds, waiters]
      properties:
        holds:
          type: integer
          description: The number of holds. An owner that holds two keys counts twice, and so does a key that two owners share.
          minimum: 0
        waiters:
          type: integer
          description: The number of requests in the queue. One that waits for two keys counts once.
          minimum: 0
    Lock:
      type: object
      description: The state of one key.
      required: [key, holders, waiters]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        holders:
          type: array
          description: Ordered by uid.
          items: {$ref: "#/components/schemas/Holder"}
        waiters:
          type: array
          description: In the order of the queue.
          items: {$ref: "#/components/schemas/Waiter"}
        queue_length:
          description: The number of all waiters, if the request had a limit and there are more.
          type: integer
          minimum: 2
        as_of:
          description: |
            Identifies the moment at which the holders were read. `as_of` of a forced release spares those that were extended since. A free
            key has none.
          type: integer
          format: int64
          minimum: 1
        may_force:
          description: |
            Whether the caller may release this key by force. Servers without access control leave it out.
          type: boolean
    Holder:
      type: object
      required: [uid, version, mode, exp, held]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        version: {$ref: "#/components/schemas/Version"}
        mode: {$ref: "#/components/schemas/Mode"}
        limit: {$ref: "#/components/schemas/Limit"}
        exp: {$ref: "#/components/schemas/Left"}
        held:
          type: integer
          format: int64
          description: The time since the grant, in ms, or since the leader began to lead if that is less.
          minimum: 0
        age:
          type: integer
          format: int64
          description: |
            The time since the grant, in ms, by the clocks of the servers. It is there only if the leader has changed, or was restarted,
            since then; otherwise `held` is exact.
          minimum: 0
        heard:
          type: integer
          format: int64
          description: |
            The time since the owner last locked or extended this hold, in ms, or since the leader began to lead if that is less. Servers
            over Redis, and those up to `6b439c89`, leave out `heard` and `due`.
          minimum: 0
        due:
          type: integer
          format: int64
          description: |
            The time until the next sign of life, in ms, of an owner that extends its holds after a third of their time to live, as
            `holdfast run` and the clients do. It is negative if that is late: the owner is dead or cut off, or does not extend its holds.
        note: {$ref: "#/components/schemas/Note"}
    Waiter:
      type: object
      required: [uid, mode, waited]
      properties:
        uid: {$ref: "#/components/schemas/UID"}
        mode: {$ref: "#/components/schemas/Mode"}
        limit: {$ref: "#/components/schemas/Limit"}
        waited:
          type: integer
          format: int64
          description: |
            The time in the queue, in ms, or since the leader began to lead if that is less. Zero means that the time in the queue is not
            known, or less than 1 ms.
          minimum: 0
        age:
          type: integer
          format: int64
          description: |
            The time in the queue, in ms, by the clocks of the servers. It is there only if the leader has changed, or was restarted,
            since the request was queued.
          minimum: 0
        position:
          type: integer
          description: The queue position. It is there only if waiters between those in the list are left out.
          minimum: 1
        note: {$ref: "#/components/schemas/Note"}
    Time:
      type: string
      description: A time by the clock of the server, with milliseconds, in UTC.
      format: date-time
    Partial:
      description: |
        Only if the server has not seen everything since `since`, because other servers change the locks, too.
      type: boolean
      enum: [true]
    History:
      type: object
      description: |
        A page of what the server remembers. In each list the latest is first. The pages follow the time at which a hold began, or at
        which a request left the queue or was refused.
      required: [since, holds, abandoned, deadlocks]
      properties:
        since:
          description: |
            From this time on the memory is complete for the keys that were asked for. Holds and requests that ended earlier may be
            missing.
          $ref: "#/components/schemas/Time"
        partial: {$ref: "#/components/schemas/Partial"}
        now:
          description: |
            The time of the answer, by the clock of the server. Pages by key leave this out.
          $ref: "#/components/schemas/Time"
        deadlocks_since:
          description: |
            The same as `since` for `deadlocks`, which are remembered apart from the keys.
          $ref: "#/components/schemas/Time"
        all_keys:
          description: |
            Whether the caller may list all keys that were asked for. Otherwise the answer lacks the others.
          type: boolean
        holds:
          type: array
          items: {$ref: "#/components/schemas/PastHold"}
        abandoned:
          type: array
          description: Requests that left the queue without a grant, since their wait was over or their client had disconnected.
          items: {$ref: "#/components/schemas/PastWait"}
        deadlocks:
          type: array
          items: {$ref: "#/components/schemas/PastDeadlock"}
        waiting:
          type: array
          description: |
            Requests that still wait, and did so at the time that was asked for. Only the first page has them, at most `limit`.
          items: {$ref: "#/components/schemas/StillWaiting"}
        before:
          description: |
            The last hold that had ended before `from`. Only the first page of a request with a key and `from`, but without `uid` and `search`,
            has it, if the server knows one.
          $ref: "#/components/schemas/PastHold"
        next:
          description: The `after` of the request for the next page. The last page has none.
          type: string
    PastHold:
      type: object
      description: A hold that has ended, or one that lasts. That has neither `until` nor `end`.
      required: [key, uid, mode, version, waited, from]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        uid: {$ref: "#/components/schemas/UID"}
        mode: {$ref: "#/components/schemas/Mode"}
        limit: {$ref: "#/components/schemas/Limit"}
        version: {$ref: "#/components/schemas/Version"}
        note: {$ref: "#/components/schemas/Note"}
        waited:
          type: integer
          format: int64
          description: |
            The time in the queue before the grant, in ms. Over Redis, only the server that answered the request knows it; others say 0.
          minimum: 0
        from:
          description: The time of the grant.
          $ref: "#/components/schemas/Time"
        until:
          description: The end of the hold.
          $ref: "#/components/schemas/Time"
        end:
          type: string
          description: |
            How it ended. `unlocked`: its owner has released it. `expired`: its time to live has passed. `forced`: an operator has
            released it. `undelivered`: the client had disconnected before the answer, and the grant was revoked. `upgraded`: from
            shared to exclusive, which is the next hold of the same owner. `unknown`: the server was not there; it had ended by
            `until`. Later versions may add others.
          examples: [unlocked, expired, forced, undelivered, upgraded, unknown]
        reason:
          type: string
          description: Only with `forced`. The reason that the request gave.
        by:
          type: string
          description: Only with `forced`, on a server with access control. The name of the token or certificate.
        exp:
          type: integer
          description: The time to live that the hold had last, in ms. It is missing if the server does not know it.
          minimum: 1
        newest:
          description: |
            The highest version of all keys when the hold ended, or at the time of the answer if the key is held. A later grant has a
            higher one. It is missing if the server does not know it.
          $ref: "#/components/schemas/Version"
        two_clocks:
          description: |
            `from` and `until` were read from two clocks, since the server was restarted, another one became the leader, or the clock of
            Redis was set, after the request was queued. The time between them is only as exact as these clocks. A hold from the state of a server up to `3fbb833` may
            have begun before `from`.
          type: boolean
          const: true
        outcome:
          description: Present if the hold is a run of a job. Pages by key omit it.
          $ref: "#/components/schemas/JobOutcome"
        failure: {$ref: "#/components/schemas/JobFailure"}
    Jobs:
      type: object
      required: [since, now, all_keys, total, failing, jobs]
      properties:
        since:
          description: The time from which the history is complete. Runs that ended earlier may be missing.
          $ref: "#/components/schemas/Time"
        partial: {$ref: "#/components/schemas/Partial"}
        now:
          description: The time of the response, by the server's clock.
          $ref: "#/components/schemas/Time"
        all_keys:
          type: boolean
          description: Whether the caller may list every key under the prefix. If not, the other keys are omitted.
        total:
          type: integer
          description: The number of jobs, including those beyond `limit`.
          minimum: 0
        failing:
          type: integer
          description: How many of the `total` jobs have the last outcome `failed` or `lost`.
          minimum: 0
        jobs:
          type: array
          description: |
            Failed and lost jobs come first, then running ones, then those with an unknown outcome, and then the rest. Each group is
            sorted by name.
          items: {$ref: "#/components/schemas/Job"}
    Job:
      type: object
      required: [name, last]
      properties:
        name:
          description: The key of the job's runs up to the last slash, or the whole key if it has no slash.
          $ref: "#/components/schemas/Key"
        last:
          description: The run that most recently started or succeeded. It is a skipped run only if no other run is known.
          $ref: "#/components/schemas/JobRun"
        last_success:
          description: The latest run that succeeded, if one is known.
          $ref: "#/components/schemas/JobRun"
        last_failure:
          description: The latest run that failed or was lost, if one is known.
          $ref: "#/components/schemas/JobRun"
    JobRun:
      type: object
      description: One attempt to run a job.
      required: [key, outcome, uid, machine, version]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        outcome: {$ref: "#/components/schemas/JobOutcome"}
        failure: {$ref: "#/components/schemas/JobFailure"}
        uid: {$ref: "#/components/schemas/UID"}
        machine:
          type: string
          description: The host in a generated uid; otherwise the uid itself.
        version:
          description: The fencing token of the run's lock, or of `KEY/done` if `from` is absent.
          $ref: "#/components/schemas/Version"
        note:
          description: The user's note, without the recorded outcome.
          $ref: "#/components/schemas/Note"
        from:
          description: When the run acquired its lock. Absent for a success of which only the `KEY/done` mark is known.
          $ref: "#/components/schemas/Time"
        until:
          description: When the run succeeded or its lock ended. Absent until then.
          $ref: "#/components/schemas/Time"
        duration:
          type: integer
          format: int64
          description: The time from `from` to `until`, or to `now` if `until` is absent, in ms. Absent if `from` is.
          minimum: 0
    JobOutcome:
      type: string
      description: |
        The result of a run. `running`: it holds its lock. `succeeded`: it locked `KEY/done`. `failed`: its work failed. `skipped`: the
        job was already done. `lost`: its lock expired or was force-released before it reported a result. `unknown`: its lock has ended,
        but no result was recorded. Later versions may add others.
      examples: [running, succeeded, failed, skipped, lost, unknown]
    JobFailure:
      type: string
      description: Only with the outcome `failed`. The exit status of the command, or the type of the error, but never its message.
      examples: [status 3, ValueError]
    PastWait:
      type: object
      required: [key, uid, mode, from, until]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        uid: {$ref: "#/components/schemas/UID"}
        mode: {$ref: "#/components/schemas/Mode"}
        limit: {$ref: "#/components/schemas/Limit"}
        note: {$ref: "#/components/schemas/Note"}
        from:
          description: When it was queued.
          $ref: "#/components/schemas/Time"
        until:
          description: When it left the queue.
          $ref: "#/components/schemas/Time"
    StillWaiting:
      type: object
      required: [key, uid, mode, from]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        uid: {$ref: "#/components/schemas/UID"}
        mode: {$ref: "#/components/schemas/Mode"}
        limit: {$ref: "#/components/schemas/Limit"}
        note: {$ref: "#/components/schemas/Note"}
        from:
          description: When it was queued.
          $ref: "#/components/schemas/Time"
    PastDeadlock:
      type: object
      description: A request that was refused, because it would have closed a cycle of waiting owners.
      required: [time, cycle]
      properties:
        time: {$ref: "#/components/schemas/Time"}
        cycle: {$ref: "#/components/schemas/Cycle"}
    Cycle:
      type: array
      description: Each owner waits for `key`, which the next owner holds; the first owner follows the last.
      items:
        type: object
        required: [uid, key]
        properties:
          uid: {$ref: "#/components/schemas/UID"}
          key: {$ref: "#/components/schemas/Key"}
    Contention:
      type: object
      required: [since, prefixes]
      properties:
        since:
          description: Waits that ended earlier are not counted.
          $ref: "#/components/schemas/Time"
        partial: {$ref: "#/components/schemas/Partial"}
        prefixes:
          type: array
          items:
            type: object
            required: [prefix, waits, waited, longest]
            properties:
              prefix: {$ref: "#/components/schemas/Key"}
              waits:
                type: integer
                description: The number of requests that have waited, or still do.
                minimum: 1
              waited:
                type: integer
                format: int64
                description: |
                  The sum of their times in the queue, in ms. If the server was restarted during a wait, or another one became the leader,
                  only the time after that counts.
                minimum: 0
              longest:
                type: integer
                format: int64
                description: The longest of these times, in ms.
                minimum: 0
    Event:
      type: object
      description: |
        The `data` of one event, about one uid on one key. A `gap` has only its type, and means that events before it are missing.
      required: [type]
      properties:
        type:
          type: string
          description: |
            `granted`: a hold began, or became exclusive. `extended`: its time to live was renewed. `released`: it was unlocked, or the
            grant did not reach the client. `expired`: its time to live has passed. `forced`: an operator has released it. `waiting`: a
            request was queued. `cancelled`: it left the queue without a grant. `gap`. Later versions may add others, and servers of
            older versions have the type only in the field `event`.
          examples: [granted, extended, released, expired, forced, waiting, cancelled, gap]
        key: {$ref: "#/components/schemas/Key"}
        uid: {$ref: "#/components/schemas/UID"}
        mode: {$ref: "#/components/schemas/Mode"}
        limit: {$ref: "#/components/schemas/Limit"}
        version: {$ref: "#/components/schemas/Version"}
        exp:
          description: Only with `granted` and `extended`. The time to live, which begins with the event.
          $ref: "#/components/schemas/Exp"
        note: {$ref: "#/components/schemas/Note"}
        reason:
          type: string
          description: Only with `forced`. The reason that the request gave.
        time:
          description: When it happened.
          $ref: "#/components/schemas/Time"
    Released:
      type: object
      required: [released]
      properties:
        released:
          type: array
          items:
            type: object
            required: [key, uid, version]
            properties:
              key: {$ref: "#/components/schemas/Key"}
              uid: {$ref: "#/components/schemas/UID"}
              version: {$ref: "#/components/schemas/Version"}
    Message:
      type: string
      description: A message for people. It names the field or the key.
      minLength: 1
    Cluster:
      type: object
      description: The state of a cluster, as one of its nodes sees it.
      required: [cluster, id, term, applied, nodes]
      properties:
        cluster: {type: string, description: A name that identifies the cluster.}
        id: {type: string, description: The node that answers.}
        leader: {type: string, description: The leader; missing while there is none.}
        term: {type: integer, format: int64, minimum: 0, description: Grows with each election.}
        applied: {type: integer, format: int64, minimum: 0, description: The index of the last log entry that this node has applied.}
        nodes:
          type: array
          items: {$ref: "#/components/schemas/Node"}
        problem:
          type: string
          description: >-
            Why no lock is granted while there is no leader: if too many nodes are away, which ones, since when, and how many are
            needed. Missing while there is a leader.
    Node:
      type: object
      required: [id, peer, role, lag]
      properties:
        id: {type: string}
        api: {type: string, description: The URL for clients; missing while the node is away.}
        peer: {type: string, description: The host and port for the other nodes.}
        role: {type: string, enum: [leader, follower, joining, away]}
        lag: {type: integer, format: int64, minimum: 0, description: The number of log entries that the node has yet to apply; 0 while it is away.}
    Blocker:
      type: object
      description: A holder or a waiter that keeps the request from being granted. A waiter has no version and no exp.
      required: [key, uid, mode, waiting]
      properties:
        key: {$ref: "#/components/schemas/Key"}
        uid: {$ref: "#/components/schemas/UID"}
        version: {$ref: "#/components/schemas/Version"}
        mode: {$ref: "#/components/schemas/Mode"}
        exp: {$ref: "#/components/schemas/Left"}
        note: {$ref: "#/components/schemas/Note"}
        waiting:
          type: boolean
          description: Whether it waits ahead in the queue. Otherwise it holds the key.
    Locked:
      type: object
      required: [error, message, blockers]
      properties:
        error: {type: string, const: locked}
        message: {$ref: "#/components/schemas/Message"}
        blockers:
          type: array
          description: At most 32 holders and waiters.
          maxItems: 32
          items: {$ref: "#/components/schemas/Blocker"}
    Deadlock:
      type: object
      required: [error, message, cycle]
      properties:
        error: {type: string, const: deadlock}
        message: {$ref: "#/components/schemas/Message"}
        cycle: {$ref: "#/components/schemas/Cycle"}
    Error:
      type: object
      required: [error, message]
      properties:
        error:
          type: string
          description: The code of the refusal, for programs.
          # A further reason gets a field, such as busy, and no new code here: TypeScript tells refusals apart by these, and clients
          # of ogen refuse others.
          enum:
            - invalid
            - unauthenticated
            - forbidden
            - not_found
            - method_not_allowed
            - too_large
            - unsupported_media_type
            - limit
            - cancelled
            - unavailable
        message: {$ref: "#/components/schemas/Message"}
        outcome:
          type: string
          description: Only with `unavailable`. The request may have taken effect. It is safe to send it again, except a forced release without `max_version`.
          const: unknown
        busy:
          type: boolean
          description: |
            Only with `limit`. This server has too many connections, streams or requests at the moment. Ask another one, or again after
            `Retry-After`. Without it, a limit on holds or waiters is reached, which is for the whole service.
          const: true
        no_cluster:
          type: boolean
          description: Only with `unavailable`. This server is in no cluster yet, and waits for one to join.
          const: true
  headers:
    Retry-After:
      description: How many seconds to wait before a retry.
      required: true
      schema: {type: integer, minimum: 1}
  responses:
    Invalid:
      description: The request is malformed. Nothing has changed.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    NodeInvalid:
      description: A field is missing or malformed. Nothing has changed.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/NodeError"}
    Unauthenticated:
      description: The credentials are missing or not valid.
      headers:
        WWW-Authenticate:
          description: How to send credentials.
          schema: {type: string, const: 'Bearer realm="holdfast"'}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    Forbidden:
      description: The caller does not have the right, or the request is from a web page of another origin. The message names the key or the uid.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    Refused:
      description: Other owners hold a key or are ahead in the queue, or the request would close a cycle of waiting owners.
      content:
        application/json:
          schema:
            oneOf:
              - {$ref: "#/components/schemas/Locked"}
              - {$ref: "#/components/schemas/Deadlock"}
            discriminator:
              propertyName: error
              mapping: {locked: "#/components/schemas/Locked", deadlock: "#/components/schemas/Deadlock"}
    TooLarge:
      description: The body is larger than 1 MiB or the configured limit, or it has more keys, or a longer key, than the configuration allows.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    UnsupportedMediaType:
      description: The body is compressed.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    LimitReached:
      description: A configured limit is reached.
      headers:
        Retry-After: {$ref: "#/components/headers/Retry-After"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    Cancelled:
      description: The request was withdrawn, and holds nothing.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    Nodes:
      description: The nodes, after the request has taken effect.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Cluster"}
    NotFound:
      description: The server has no such path, node or function.
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
    Unavailable:
      description: The state cannot be reached at the moment, or the server is stopping.
      headers:
        Retry-After: {$ref: "#/components/headers/Retry-After"}
      content:
        application/json:
          schema: {$ref: "#/components/schemas/Error"}
