/*
Package fence implements the resource's side of fencing: it rejects requests from an owner whose
lock has ended.

An owner keeps working between the moment its lock ends and the moment it notices, so two owners may
act at once. No lock service can prevent that, but the resource can. Fencing tokens (the Version
field of a [holdfast.Token]) only increase. A request whose version is older than the newest one
seen for its key therefore comes from a former owner, and is rejected with [ErrStale].

# The check and the write must be atomic

Checking before the write is not enough: a newer owner may write between the check and the write,
and its change would be overwritten. This package offers three ways to make them atomic:

  - In memory, [Guard.Do] runs the write while it blocks all other requests for the key.
  - In SQL, [DoTx] and [CheckTx] run the check in the transaction that writes. [Exec] handles rows
    that store their own version.
  - Over HTTP, [Handler] wraps a handler the way Guard.Do wraps a function, and [SetTokens] adds the
    tokens to the client's request.

Store the versions with the data. A Guard forgets them when its process exits, so use the SQL
functions for data that outlives the process or that several processes write.

# What the owner must do

Present the token before you read the data that you are going to change, not only when you write it.
The resource learns of a version only when it is presented. If the new owner reads without its
token, a former owner can still write afterwards, and the new owner then overwrites a change that it
has never seen.

Use only the tokens of exclusive locks. Owners that share a key have different versions, so the
newest would lock out the others even though they still hold the key.

Versions are not authenticated. A client that can present a token can also present a version that
was never granted, and lock out every later owner. Allow only clients that have permission to lock
to reach the resource.
*/
package fence
