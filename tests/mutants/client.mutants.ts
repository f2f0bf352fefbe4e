import type { Mutant } from "./mutant";

const POLICY = "libs/client/src/policy";
const SEEDS = {
  suites: ["client-policy"],
  unsimulated: "only the seeds of client-policy.spec.ts run the client library",
} as const;
/**
 * Few seeds have a write in flight at the right moment, so a change of the timing may hide these from the
 * fixed ones.
 */
const SPECS_OR_SEEDS = { ...SEEDS, suites: ["unit:client/broker-choice", "client-policy"] } as const;

const OF_WRITE_ORDER = {
  suites: ["write-order"],
  unsimulated: "only the simulation of clients has writes with sequence numbers",
} as const;

const INSTANCES = "libs/transport/src/instances";
const OF_INSTANCES = {
  suites: ["unit:transport/instance-choice"],
  unsimulated: "the simulation of the cluster has no client of the NATS API",
} as const;

/** Planted bugs in the client library's policy for connections and retries. */
export const CLIENT_MUTANTS: readonly Mutant[] = [
  {
    name: "client-never-moves",
    breaks: "a client leaves a member without quorum for one that serves",
    file: `${POLICY}/broker-choice.ts`,
    find: "() => moveAfterDelayIf(() => true)",
    replace: "() => moveAfterDelayIf(() => false)",
    ...SEEDS,
  },
  {
    name: "move-resends-writes",
    breaks: "a write that was in flight during a move is not sent again",
    file: `${POLICY}/moving-transport.ts`,
    find: "if (!request.isWrite) request.end(DISCONNECTED);",
    replace: 'request.end({ kind: "not-sent" });',
    ...SPECS_OR_SEEDS,
  },
  {
    name: "move-reports-writes-as-definite",
    breaks: "a write on a connection that is given up has an unknown outcome",
    file: `${POLICY}/moving-transport.ts`,
    find: "for (const request of [...this.#pendingRequests]) request.end(DISCONNECTED);",
    replace: 'for (const request of [...this.#pendingRequests]) request.end({ kind: "no-responders" });',
    ...SPECS_OR_SEEDS,
  },
  {
    name: "no-pause-without-a-leader",
    breaks: "writes wait in the client while there is no leader",
    file: `${POLICY}/lane.ts`,
    find: 'this.#isPaused = attemptEnd === "no-leader";',
    replace: "this.#isPaused = false;",
    ...SPECS_OR_SEEDS,
  },
  {
    name: "slow-step-counts-as-lost",
    breaks: "a cluster that stalls gets hardly any more requests",
    file: `${POLICY}/lane.ts`,
    find: "if (inFlightCall.sequence < this.#highestRespondedSequence) return true;",
    replace: "return true;",
    ...SEEDS,
  },
  {
    name: "client-stays-with-a-silent-gateway",
    breaks: "a client leaves a gateway that hangs",
    file: `${INSTANCES}/instance.ts`,
    find: 'return this.#liveness.kind === "awaiting-response" && now - this.#liveness.since >= UNRESPONSIVE_MS;',
    replace: "return false;",
    ...SEEDS,
  },
  {
    name: "watches-use-the-queue-group",
    breaks: "a watch is opened at a fan-out that responds",
    file: "services/watch-fanout/src/fanout.ts",
    find: "subjects: [subject],",
    replace: "subjects: [],",
    ...SEEDS,
    suites: ["unit:watch-fanout/fanout.spec", "client-policy"],
  },
  {
    name: "cut-off-gateway-stays-ready",
    breaks: "a client leaves a gateway that reaches its broker but no leader",
    file: "services/kv-gateway/src/routing/leader-contact.ts",
    find: "this.#unansweredSince ??= this.clock.now();",
    replace: "",
    ...SEEDS,
  },
  {
    name: "writes-follow-reads-to-another-gateway",
    breaks: "a write with an unknown outcome is not sent again",
    file: `${INSTANCES}/in-flight-requests.ts`,
    find: "options.isWrite === false && !receivers.includes(target)",
    replace: "!receivers.includes(target)",
    ...OF_INSTANCES,
  },
  {
    name: "abandoned-write-counts-as-not-sent",
    breaks: "a write at a gateway that was left has an unknown outcome",
    file: `${INSTANCES}/in-flight-requests.ts`,
    find: '{ kind: "no-answer", why: "abandoned" }',
    replace: '{ kind: "not-sent" }',
    ...OF_INSTANCES,
  },
  {
    name: "instance-subject-never-expires",
    breaks: "a permission that the broker withdraws ends for instance subjects too",
    file: "libs/transport/src/core/instance-subjects.ts",
    find: " || this.clock.now() - issuedSubject.issuedAt >= 2 * SUBJECT_RENEWAL_MS",
    replace: "",
    ...OF_INSTANCES,
  },
  {
    name: "restore-check-ignores-the-mark",
    breaks: "a watch notices a restore that keeps the cluster id",
    file: "libs/client/src/watch/restore-check.ts",
    find: "||\n      areKnownAndDifferent(knownOrigin?.lineageMark, origin.lineageMark)",
    replace: "",
    suites: ["unit:client/restore-check"],
    unsimulated: "no simulation restores a cluster under a watch of the client library",
  },
  {
    name: "leader-admits-given-up-writes",
    breaks: "a write with an unknown outcome never takes effect after a later one of its client",
    file: "services/raft-node/src/server/write-fence.ts",
    find: " || sequence <= abandonedUpTo",
    replace: "",
    ...OF_WRITE_ORDER,
  },
  {
    name: "given-up-write-outlives-its-leader",
    breaks: "a write that one leader has fenced can't take effect under the next",
    file: "services/kv-gateway/src/routing/write-fencing.ts",
    find: "`${term}.${generation}`",
    replace: "`1.${generation}`",
    ...OF_WRITE_ORDER,
  },
  {
    name: "client-gives-up-silently",
    breaks: "a client tells the leader which writes it has abandoned",
    file: "libs/client/src/calls/write-sequencer.ts",
    find: "Math.max(this.#highestAbandonedSequence, sequence)",
    replace: "Math.min(this.#highestAbandonedSequence, sequence)",
    ...OF_WRITE_ORDER,
  },
  {
    name: "write-passes-an-earlier-one",
    breaks: "the writes of one key take effect in the order of their calls",
    file: "libs/client/src/calls/write-order.ts",
    find: "if (lastWrite !== undefined) write.addPredecessor(lastWrite);",
    replace: "",
    ...OF_WRITE_ORDER,
  },
];
