/**
 * Scripts as people write them for etcdctl and etcdutl. They run in order on one etcd, and each line in bash.
 * The output and the exit code of each line are compared. `$EP` is the address of that etcd, and `$REAL` the
 * directory of etcd's own tools.
 */
export const TOOL_SCRIPTS: Readonly<Record<string, string>> = {
  keys: String.raw`
    etcdctl put a 1 -w protobuf | od -An -tx1
    $REAL/etcdctl put b 2; $REAL/etcdctl put c 3; etcdctl put a 4 --prev-kv -w json
    etcdctl get '' --prefix --order '' --sort-by '' -w protobuf | od -An -tx1
    env -u ETCDCTL_ENDPOINTS etcdctl --endpoints "$EP," --insecure-discovery get --insecure-transport a
    etcdctl del b c --range --prev-kv -w protobuf | od -An -tx1
    printf 'mod("a") > "0"\n\nput d 5\nget a\ndel c\n\n\n' | etcdctl txn -w json
    printf '\nget a\n\n\n' | etcdctl txn -w protobuf | od -An -tx1`,
  "wrong calls": String.raw`
    etcdctl get
    etcdctl get ''
    etcdctl get a --limit many >/dev/null
    etcdctl get a --order up
    etcdctl get a --consistency x
    etcdctl get a -w yaml
    etcdctl get a --prefix --from-key
    etcdctl get a --rev 99 2>&1 | grep ^Error
    etcdctl get a --dial-timeout soon >/dev/null
    echo nonsense | etcdctl txn
    etcdctl lease grant long
    etcdctl compaction all
    etcdctl member add n2
    etcdctl check perf --load huge
    etcdctl check perf --prefix a
    etcdctl member >/dev/null
    etcdctl e >/dev/null`,
  watches: String.raw`
    script='env | grep ^ETCD_WATCH | sort; [ $ETCD_WATCH_EVENT_TYPE = \"PUT\" ]'
    etcdctl watch a z --rev 1 --prev-kv -- sh -c "$script"
    ETCDCTL_WATCH_KEY=b etcdctl watch --rev 1 -w json -- sh -c "$script"
    etcdctl -w fields watch b --rev 1 -- ./missing
    etcdctl watch b --rev 1 -w protobuf -- false | od -An -tx1
    mkfifo in out; first() { etcdctl $3 <>in >out & { printf "$2" >in; head -n $1; kill $!; wait; } <out; }
    first 2 '' 'watch z --progress-notify -w json'
    first 4 'nonsense\nwatch "d" --rev 1 -- echo ran\n' 'watch -i'
    etcdctl watch -i
    etcdctl compaction 4
    etcdctl watch a --rev 2 -w json`,
  leases: String.raw`
    id=$(etcdctl lease grant 600 | cut -d ' ' -f 2)
    etcdctl lease keep-alive --once $id -w fields | sed s/$((16#$id))/ID/
    etcdctl lease list | sed s/$id/ID/
    etcdctl lease revoke $id -w json
    etcdctl lease timetolive 7 -w json
    etcdctl lease keep-alive --once 7
    etcdctl lease keep-alive 7 -w json
    etcdctl lock job -- sh -c 'exit 7'`,
  members: String.raw`
    etcdctl mem li -w table
    etcdctl member list --hex -w json | sed 's/,"clientURLs":[^]]*]//'
    etcdctl member list -w protobuf | od -An -tx1
    etcdctl member add n2 --learner --peer-urls=$SPARE_URL >added; id=$(awk '{ print $2; exit }' added)
    sed "s/ *$id/ ID/; /CLUSTER=/s/[\",]/\n/g" added | sort
    etcdctl member promote $id
    etcdctl member remove $id -w json
    etcdctl move-leader $($REAL/etcdctl member list | cut -d , -f 1) -w json
    etcdctl alarm list -w fields
    etcdctl alarm disarm -w json
    etcdctl endpoint hash --rev 7 -w table
    etcdctl endpoint status -w fields | cut -d : -f 1
    etcdctl endpoint health -w json | sed 's/"took":"[^"]*"//'
    etcdctl defrag`,
  snapshots: String.raw`
    etcdctl snapshot save saved.db
    diff <(etcdutl snapshot status saved.db -w table) <($REAL/etcdutl snapshot status saved.db -w table)
    etcdutl snap restore saved.db --data-dir new --wal-dir logs/new; find new logs -type f ! -name '*.tmp' | sort
    etcdutl snapshot restore saved.db --data-dir other --wal-dir logs/new
    etcdutl snapshot status missing.db
    etcdutl ver | cut -d : -f 1`,
  mirrors: String.raw`
    $REAL/etcdctl put from/a 1; etcdctl make-mirror --prefix from/ --dest-prefix to/ $EP & mirror=$!
    $REAL/etcdctl watch to/a --rev 5 -- false
    printf '\ndel from/a\nput from/b 2\n\n\n' | $REAL/etcdctl txn; $REAL/etcdctl watch to/b --rev 5 -- false; kill $mirror
    $REAL/etcdctl watch to/ --prefix --rev 5 -w json -- false
    etcdctl make-mirror --no-dest-prefix --dest-prefix to/ $EP`,
  users: String.raw`
    etcdctl user add root:secret -w protobuf | od -An -tx1
    etcdctl user add root:secret 2>&1 | grep ^Error
    etcdctl auth enable
    etcdctl get a --user root:wrong
    etcdctl watch a --user root:wrong
    etcdctl endpoint status --user root:wrong
    etcdctl snapshot save no.db --user root:wrong
    etcdctl watch a
    etcdctl --user root:secret watch d --rev 5 -- false
    etcdctl --user root:secret user get root -w protobuf | od -An -tx1
    etcdctl --user root:secret auth status -w json
    etcdctl --user root:secret auth disable`,
};
