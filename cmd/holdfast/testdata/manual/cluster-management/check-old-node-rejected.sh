# shellcheck shell=bash
# The old machine returns with its data while the new node is down, and takes its address back.
kill "${servers##* }" && wait "${servers##* }"
mv n2 new-n2 && mv old-n2 n2 && rm n2.log
others=${servers% *}
start_service n2
until grep -Es 'was removed from|has the address|"msg":"ready"' n2.log; do sleep 0.1; done

# The cluster rejects the old node, which exits. The rest of the page needs the new node again.
! grep '"msg":"ready"' n2.log && ! wait $! &&
	rm -r n2 n2.log && mv new-n2 n2 && servers=$others && start_service n2 &&
	until grep -s '"msg":"ready"' n2.log; do sleep 0.1; done
