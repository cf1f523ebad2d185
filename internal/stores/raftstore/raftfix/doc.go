// Package raftfix works around bugs in hashicorp/raft v1.7.3. It wraps the interfaces that Raft
// calls: the log store, the stable store, the snapshot store and the transport. The library itself
// is unmodified.
//
// When you upgrade the library, go through the list below. If the new version meets an item's
// "until" condition, delete its workaround. Issue numbers refer to hashicorp/raft, and an item
// without one has no known issue. Reports for the most serious bugs are in
// internal/stores/raftstore/upstream.
//
//	bug     A follower commits up to the end of its log, not just to the message's last entry.
//	impact  Two owners hold one key with the same fencing token.
//	patch   capCommitIndex in entries.go
//	test    TestUncommittedEntryOfFormerLeaderIsNotApplied
//	until   appendEntries limits the commit index to PrevLogEntry + len(Entries)
//
//	bug     A deposed leader keeps replicating for up to 15 s and can mix entries of two logs.
//	impact  Two owners hold one key with the same fencing token.
//	patch   maySend and HasLaterTerm in sending.go
//	test    TestDeposedLeaderSendsNothing, TestEntriesOfLaterTermThanLeaderAreRefused
//	until   the replication goroutines exit on loss of leadership, before the log changes
//
//	bug     A vote takes two writes, term first. A crash between them allows a second vote.
//	issue   661
//	impact  A node that lacks acknowledged locks can be elected, so two owners hold one key.
//	patch   stableStore in stable.go
//	test    TestCrashDuringVoteLeavesWholeVoteOrNone
//	until   term and candidate are written atomically, or the candidate is written first
//
//	bug     The heartbeat handler races with the main goroutine and can roll back the term.
//	issue   695
//	impact  The nodes' logs diverge.
//	patch   Terms in terms.go
//	test    TestHeartbeatDoesNotSetTermBack
//	until   only one goroutine writes the term
//
//	bug     Installing a snapshot discards a log that already has its entries and newer ones.
//	issue   697
//	impact  A node loses acknowledged locks and panics at the next commit.
//	patch   hasSnapshot in install.go
//	test    TestSnapshotOfKnownEntriesIsNotInstalled, TestSnapshotOfEntriesBeingWrittenIsNotInstalled
//	until   installSnapshot keeps the entries that follow the snapshot
//
//	bug     The goroutine that handles votes also receives snapshots, without a deadline.
//	issue   699, 703
//	impact  No leader can be elected while a leader is paused in the middle of a snapshot.
//	patch   snapshotReader in snapshotreader.go
//	test    TestFollowerVotesWhileSnapshotStalls
//	until   the transport sets a deadline for snapshot data
//
//	bug     A leader whose entries are dropped stays in office as long as heartbeats succeed.
//	issue   503, 612, 666, 683
//	impact  Every lock request fails until an operator intervenes.
//	patch   maySend in sending.go
//	test    TestLeaderWhoseEntriesGetLostLetsAnotherLead
//	until   a leader steps down when it cannot commit for some time
//
//	bug     Heartbeats continue after a leader has stepped down within its own term.
//	impact  Failover takes longer.
//	patch   maySend in sending.go
//	test    TestNodeThatDoesNotLeadSendsNoHeartbeats
//	until   the heartbeat goroutines exit on loss of leadership
//
//	bug     A message carries up to 64 entries of any size, but its timeout is fixed.
//	impact  A follower on a slow link never catches up.
//	patch   shorten in sending.go
//	test    TestMessageOfLargeEntriesIsShortened
//	until   messages are limited by size
//
//	bug     Sending to a full pipeline blocks forever once its responses are not consumed.
//	impact  The server hangs on shutdown.
//	patch   Pipeline in sending.go
//	test    TestFullPipelineIsClosed
//	until   the pipeline's AppendEntries returns when the pipeline is abandoned
//
//	bug     A follower votes only for members of its own configuration.
//	issue   524
//	impact  A running quorum elects no leader if one member joined while another was down.
//	patch   knownVoter in votes.go
//	test    TestNewMemberGetsVoteOfNodeThatWasAway
//	until   votes do not depend on the voter's configuration
//
//	bug     A follower rejects votes for up to three election timeouts after the last heartbeat.
//	issue   512
//	impact  Failover takes up to three times as long.
//	patch   silentLeader in votes.go
//	test    TestFollowerVotesOnceLeaderIsSilent
//	until   votes are rejected for only one election timeout
//
//	bug     A follower rejects entries whose predecessor it has compacted.
//	issue   86
//	impact  A node never catches up after its responses to the leader were lost.
//	patch   withoutCompacted in entries.go
//	test    TestEntriesInSnapshotAreLeftOut, TestFollowerWithLostAnswersCatchesUp
//	until   appendEntries compares against the snapshot's last entry
//
//	bug     Raft carries on as if clearing or truncating the log had succeeded when it failed.
//	impact  A node whose disk was full accepts no entries until it is restarted.
//	patch   truncatedLog in truncate.go
//	test    TestLogIsClearedOnceDiskHasRoom, TestEndOfLogIsReplacedOnceDiskHasRoom
//	until   Raft retries a failed DeleteRange, and a failed StoreLogs that follows one
//
//	bug     Raft panics when it cannot write its term.
//	impact  A server with a full disk crashes instead of waiting for space.
//	patch   stableStore in stable.go
//	test    TestTermIsWrittenOnceDiskHasRoom
//	until   setCurrentTerm returns an error
//
//	bug     A snapshot that runs out of space leaves its files behind.
//	issue   714
//	impact  The disk stays full.
//	patch   snapshotStore in snapshotfiles.go
//	test    TestSnapshotWithoutRoomLeavesNoFiles
//	until   Cancel and Close remove the files after an error
//
//	bug     Errors about an unreachable node are logged several times per second.
//	impact  They flood the server log.
//	patch   Logger in logger.go
//	test    TestRepeatedRaftErrorsAreLoggedOncePerMinute
//	until   Raft rate-limits them itself
//
// The remaining workarounds are at the call sites, in package raftstore:
//
//	bug     A leadership transfer may never finish.
//	issue   696
//	impact  The node is the leader but serves no requests.
//	patch   takeOver in lead.go fails the store
//	test    none: the library gives a test no way to trigger it
//	until   a transfer is aborted on loss of leadership
//
//	bug     A membership change that cannot be written still takes effect in memory.
//	impact  The quorum is computed from the wrong nodes.
//	patch   membership.change in members.go fails the store
//	test    TestMemberChangeThatCannotBeWrittenHasNoEffect
//	until   appendConfigurationEntry returns after the error
//
//	bug     VerifyLeader counts responses to heartbeats that were sent before the call.
//	impact  A deposed leader serves stale reads.
//	patch   confirmLeadership in read.go
//	test    TestLeaderIsConfirmedByMajority, TestAnswerCountsForRoundOfItsQuestion
//	until   only responses to later heartbeats count
//
//	bug     Some futures never complete when Raft shuts down.
//	impact  The server hangs on shutdown.
//	patch   Close in store.go, awaitFuture in lead.go
//	test    TestStoreClosesWithoutAnswerFromRaft
//	until   Shutdown completes every future
package raftfix
