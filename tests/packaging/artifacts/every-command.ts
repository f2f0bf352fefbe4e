/** A call of each command that talks to a cluster, without any flag that says where the cluster is. */

interface Call {
  readonly words?: string;
  /**
   * Set if the cluster refuses this call, which then changes nothing. Only a cluster that was reached can say
   * so.
   */
  readonly refusal?: RegExp;
  /** It runs until it is stopped, which happens after its first output. */
  readonly isEndless?: true;
  /** It works on a member's disk. */
  readonly needsMember?: true;
}

const NO_MEMBER = { words: "1234", refusal: /member not found|no member/i };

/** They run in this order, and leave the cluster as it was. */
export const CALLS: Readonly<Record<string, Call>> = {
  put: { words: "tried/key value" },
  get: { words: "tried/key" },
  txn: { words: "< /dev/null" },
  history: { words: "tried/key" },
  changes: { words: "tried/key" },
  watch: { words: "tried/key --rev $revision", isEndless: true },
  export: { words: "tried/ --prefix --output $scratch/keys" },
  import: { words: "$scratch/keys --into-non-empty" },
  del: { words: "tried/key" },
  undelete: { words: "tried/key" },
  "lease grant": { words: "5" },
  "lease list": {},
  "lease timetolive": { words: "1234" },
  "lease keep-alive": { words: "1234 --once", refusal: /expired|not found/ },
  "lease revoke": { words: "1234", refusal: /not found/ },
  lock: { words: "tried/lock true" },
  elect: { words: "tried/election me", isEndless: true },
  compact: { words: "9000000000000000", refusal: /future revision/ },
  status: {},
  members: {},
  "member list": {},
  "member add": { words: "again --peer-urls https://10.0.0.1:2380", refusal: /already exists/ },
  "member remove": NO_MEMBER,
  "member promote": NO_MEMBER,
  "member update": { ...NO_MEMBER, words: "1234 --peer-urls https://10.0.0.9:2380" },
  "move-leader": { words: "1234", refusal: /transferee|no member/i },
  "alarm list": {},
  "alarm disarm": {},
  "role add": { words: "tried" },
  "role grant-permission": { words: "tried read key" },
  "role get": { words: "tried" },
  "role list": {},
  "user add": { words: "tried:secret" },
  "user passwd": { words: "tried --no-interactive < $scratch/password" },
  "user grant-role": { words: "tried tried" },
  "user get": { words: "tried" },
  "user list": {},
  "user revoke-role": { words: "tried tried" },
  "user delete": { words: "tried" },
  "role revoke-permission": { words: "tried key" },
  "role delete": { words: "tried" },
  "auth enable": { refusal: /root user does not exist/ },
  "auth disable": {},
  "auth replace-token-key": { refusal: /not enabled/ },
  "auth status": {},
  "quota set": { words: "tried/ --keys 100" },
  "quota list": {},
  "quota remove": { words: "tried/" },
  "queue list": {},
  "queue jobs": { words: "mails" },
  "queue show": { words: "mails none", refusal: /has no job none/ },
  "queue cancel": { words: "mails none", refusal: /has no waiting, delayed or dead job/ },
  "queue reschedule": { words: "mails none --delay 5m", refusal: /has no waiting or delayed job/ },
  "queue pause": { words: "mails" },
  "queue resume": { words: "mails" },
  "queue dead": { words: "mails" },
  "queue retry": { words: "mails --all" },
  "queue delete-dead": { words: "mails --all" },
  "site switch": { words: "nowhere", refusal: /has no standby/ },
  "site failover": { words: "nowhere --dry-run", refusal: /has no standby/ },
  "witness show": {},
  "witness set": { words: "file:///mnt/nowhere", refusal: /nowhere|odd number/ },
  "witness remove": {},
  doctor: {},
  top: { words: "--once" },
  events: {},
  usage: {},
  audit: {},
  "backup now": {},
  "backup status": {},
  "backup list": {},
  "backup verify": {},
  "backup prune": { words: "--keep-daily 7 --dry-run" },
  recover: { words: "--dry-run", refusal: /The cluster lives/, needsMember: true },
};

const MARK = "end of call";

function callsFor(isMember: boolean): [string, Call][] {
  return Object.entries(CALLS).filter(([, { needsMember }]) => isMember || needsMember !== true);
}

/** Returns a shell script that makes the calls, and prints each one's output and exit code. */
export function callScript(isMember: boolean): string {
  const lines = callsFor(isMember).map(([name, { words = "", isEndless }]) => {
    const call = `quorate ${name} ${words}`;
    return `${isEndless ? `first_output ${call}` : call} 2>&1; echo "${MARK} $?"`;
  });
  return `scratch=$(mktemp -d)
    echo other > $scratch/password
    revision=$(quorate put tried/key first -w fields | sed -n 's/^"Revision" : //p')
    first_output() {
      : > $scratch/output
      "$@" > $scratch/output &
      until [ -s $scratch/output ]; do kill -0 $! || return; sleep 0.2; done
      kill $!; wait $! || true
    }
    ${lines.join("\n")}\n`;
}

/** Returns the calls that have gone wrong, each with its output. */
export function failedCalls(output: string, isMember: boolean): string[] {
  const results = [...output.matchAll(new RegExp(`(.*?)${MARK} (\\d+)\n`, "gs"))];
  return callsFor(isMember).flatMap(([name, { refusal }], at) => {
    const [, text = "not run", exitCode] = results[at] ?? [];
    const isRight = refusal === undefined ? exitCode === "0" : exitCode === "1" && refusal.test(text);
    return isRight ? [] : `${name} ended with ${exitCode}: ${text}`;
  });
}
