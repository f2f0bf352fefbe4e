import { readFileSync } from "node:fs";

import { orderViolations } from "../e2e/support/write-load";
import type { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import type { LockedCounter } from "../consistency/workloads/lock-contender";
import { WORKS_WITHIN_MS, type Application } from "./application/application";
import { ExtraClients } from "./application/extra-clients";
import { KEYS } from "./application/keys";
import type { Call, ApplicationPart, Progress } from "./application/progress";
import { failedCalls, longestWait, SLOW_CALL_MS, waitAfterFault, type Period } from "./application/waits";
import { checkNewestBackup } from "./backups";
import { checkEqual, checkNone, entriesWithPrefix, readContents, type Contents } from "./contents";
import { check, type Scenario } from "./scenario";
import type { SingleFailure } from "./single-failure";
import { SINGLE_FAILURES, type Cell, type EventName, type Wait } from "./table";

const WAIT = { withinMs: WORKS_WITHIN_MS, everyMs: 500 };
/**
 * In these events the whole cluster is down, for as long as the operator takes. In all others, a session must
 * survive.
 */
const OUTAGES: readonly EventName[] = [
  "stop-all",
  "quorum-loss",
  "stale-survivor",
  "second-recovery",
  "restore",
  "failover",
  "failback",
];
/** The longest wait of any client in all other events. It allows for several elections on a busy machine. */
const WAIT_MAX_MS = 15_000;
/** The longest wait of any client after a single failure. */
const FAILOVER_MAX_MS = 4000;
/**
 * The threshold for a slow call on a busy machine, where calls take a second now and then without any fault.
 */
const BUSY_SLOW_CALL_MS = 5000;

type Waits = Pick<Cell, "slowest" | "afterRepair" | "findings">;

/**
 * Runs an event, and judges it as the application and its operator see it.
 *
 * @returns The result, and whether the cluster and the application are fit for another event.
 */
export async function runAndJudgeEvent(
  baseScenario: Scenario,
  event: EventName,
  play: (scenario: Scenario) => Promise<void>,
): Promise<{ readonly cell: Cell; readonly canContinue: boolean }> {
  const { installation, application, findings, isMachineBusy } = baseScenario;
  const { etcd, instances, progress } = application;
  const isSingleFailure = !isMachineBusy && SINGLE_FAILURES.some((name) => name === event);
  await using clients = isSingleFailure ? new ExtraClients(installation, application) : undefined;
  const failure: SingleFailure | undefined = clients && { clients };
  const scenario = { ...baseScenario, failure };
  const judgedClients = (): Progress[] => [progress, ...(clients?.progress ?? [])];
  const parts = (): ApplicationPart[] => judgedClients().flatMap((client) => client.parts);
  const from = performance.now();
  const sessionsLost = etcd.sessionsLost;
  const hasCompleted =
    (await check(scenario, "stalled", async () => clients?.start())) &&
    (await check(scenario, "operator", () => play(scenario)));
  const findingsDuringEvent = findings.length;
  let lost = 0;
  let to = performance.now();
  if (hasCompleted) {
    const stalled = await application.stalledParts(parts());
    findings.push(...stalled);
    const { revision } = etcd.puts.acknowledged.at(-1)!;
    await check(scenario, "health", () => installation.untilHealthy());
    to = performance.now();
    // Members that return can disturb the application once more.
    const stalledAgain = stalled.length === 0 ? application.stalledParts(parts()) : [];
    await check(scenario, "store", async () => (lost = await checkData(scenario, revision)));
    findings.push(...(await stalledAgain));
    if (etcd.sessionsLost > sessionsLost && !OUTAGES.includes(event))
      findings.push("session: it has expired");
  }
  findings.push(
    ...[etcd, ...instances].flatMap(({ violations }) => violations.splice(0)),
    ...installation.units.flatMap((unit) => unit.takeCrashes()).map((crash) => `crash: ${crash}`),
  );

  const canContinue = hasCompleted && findings.length === findingsDuringEvent;
  const waits =
    failure?.period === undefined
      ? judgeWaits(parts(), { from, to }, event, isMachineBusy ? BUSY_SLOW_CALL_MS : SLOW_CALL_MS)
      : judgeSingleFailure(
          // These clients may be connected to the failed process, and then only their own timeouts decide
          // when they leave it.
          parts().filter((part) => !etcd.parts.includes(part)),
          judgedClients().flatMap(({ losses }) => losses),
          { from, to },
          failure.period,
        );
  return {
    canContinue,
    cell: {
      topology: installation.topology,
      event,
      ...waits,
      lost,
      findings: [...new Set([...waits.findings, ...findings.splice(0)])],
    },
  };
}

export function judgeWaits(
  parts: readonly ApplicationPart[],
  period: Period,
  event: EventName,
  slowCallMs: number,
): Waits {
  const waits = waitsOf(parts, period, (calls) => longestWait(calls, period, slowCallMs));
  return {
    slowest: waits[0]!,
    findings: OUTAGES.includes(event) ? [] : findingsOverLimit(waits, WAIT_MAX_MS, "during the event"),
  };
}

/**
 * Judges the waits and losses around a single failure.
 *
 * @param event From the start of the extra clients until the cluster was healthy again.
 * @param fault From the fault until its repair.
 */
export function judgeSingleFailure(
  parts: readonly ApplicationPart[],
  losses: Progress["losses"],
  event: Period,
  fault: Period,
): Waits {
  // A call that begins just before the fault or the repair may be held up by it. So each period ends that
  // much earlier.
  const faultAt = fault.from - SLOW_CALL_MS;
  const repairAt = fault.to - SLOW_CALL_MS;
  const before = waitsOf(parts, { from: event.from, to: faultAt }, longestWait);
  const waits = waitsOf(parts, { from: fault.from, to: repairAt }, waitAfterFault);
  const afterRepair = waitsOf(parts, { from: repairAt, to: event.to }, longestWait);
  const busyHint =
    before[0]!.waitedMs > SLOW_CALL_MS
      ? `. Is the machine too busy? Before the fault: ${describeWait(before[0]!)}`
      : "";
  // A lock that is lost before the fault counts too, because the fault would then not test it.
  const lost = losses.filter(({ at }) => at >= event.from).map(({ what }) => what);
  return {
    slowest: waits[0]!,
    afterRepair: afterRepair[0]!,
    findings: [
      ...findingsOverLimit(waits, FAILOVER_MAX_MS, "after the fault").map((finding) => finding + busyHint),
      ...findingsOverLimit(afterRepair, WAIT_MAX_MS, "after the repair"),
      ...(lost.length === 0 ? [] : [`held: clients have lost ${lost.join(", ")}`]),
    ],
  };
}

/**
 * Measures the wait of each part, and returns the longest first.
 *
 * @returns The longest first.
 */
function waitsOf(
  parts: readonly ApplicationPart[],
  period: Period,
  measure: (calls: readonly Call[], period: Period) => number,
): Wait[] {
  return parts
    .map(({ name, calls }) => ({
      part: name,
      waitedMs: measure(calls, period),
      failedCalls: failedCalls(calls, period),
    }))
    .sort((a, b) => b.waitedMs - a.waitedMs);
}

function findingsOverLimit(waits: readonly Wait[], maxMs: number, when: string): string[] {
  const late = waits.filter(({ waitedMs }) => waitedMs > maxMs).map(describeWait);
  return late.length === 0 ? [] : [`wait: more than ${maxMs / 1000} s ${when}: ${late.join(", ")}`];
}

function describeWait({ part, waitedMs, failedCalls: failed }: Wait): string {
  return `${part} ${(waitedMs / 1000).toFixed(1)} s${failed === 0 ? "" : ` (${failed} failed)`}`;
}

/**
 * Checks the data, jobs, watches, sessions, backups and telemetry after an event.
 *
 * @param revision The revision of a write after the event.
 * @returns The number of acknowledged writes that are lost.
 */
async function checkData(scenario: Scenario, revision: number): Promise<number> {
  const { installation, application } = scenario;
  const { ledger, etcd } = application;
  const store = installation.operator.client(installation.voters[0]!.name);
  const checkedAt = performance.now();
  const initialContents = await readContents(store);
  await Promise.all([
    check(scenario, "jobs", () => untilJobsFinish(store, initialContents)),
    check(scenario, "informer", () => checkInformers(application, store)),
    check(scenario, "watch", () => untilWatched(application, initialContents)),
    check(scenario, "session", () =>
      eventually("the session to hold its lock", WAIT, () => isRenewable(store, etcd.sessionKey)),
    ),
    check(scenario, "backup", () => checkNewestBackup(installation, store, revision)),
    check(scenario, "telemetry", () => untilAuditedAndTraced(scenario)),
  ]);

  const contents = await readContents(store);
  // A job that still waits in its queue isn't lost.
  const stored = new Set([...contents.keys(), ...queuedJobs(contents)]);
  await check(scenario, "loss", async () =>
    checkNone(
      "acknowledged writes are gone unannounced",
      ledger.missing(stored, checkedAt).map(({ key }) => key),
    ),
  );
  await check(scenario, "revisions", async () =>
    checkNone("puts are out of order", orderViolations(etcd.puts.acknowledged)),
  );
  scenario.findings.push(...brokenInvariants(contents));
  return ledger.settle(stored, checkedAt);
}

/**
 * Whether the session's key exists, and its lease can be renewed. After a restore or a recovery, an earlier
 * session keeps its key for a while, but can't be renewed. Its end must be charged to this event.
 */
async function isRenewable(store: EtcdClient, key: string | undefined): Promise<boolean> {
  if (key === undefined) return false;
  const [sessionKey] = (await store.range({ key: Buffer.from(key) })).kvs;
  if (sessionKey === undefined) return false;
  const [renewed] = await store.leaseKeepAlive([{ ID: sessionKey.lease! }]);
  return Number(renewed?.TTL ?? 0) > 0;
}

export function brokenInvariants(contents: Contents): string[] {
  const repeated = entriesWithPrefix(contents, KEYS.once).find(([, { version }]) => version > 1);
  const balance = entriesWithPrefix(contents, KEYS.accounts).reduce(
    (sum, [, { value }]) => sum + Number(value),
    0,
  );
  const { value, version } = contents.get(KEYS.count)!;
  const { count } = JSON.parse(value) as LockedCounter;
  return [
    ...(repeated === undefined ? [] : [`once: ${repeated[0]} was written ${repeated[1].version} times`]),
    ...(balance === 0 ? [] : [`transactions: the accounts add up to ${balance}`]),
    ...(count === version ? [] : [`lock: ${version} increments have counted to ${count}`]),
  ];
}

/** The payload of each job in a queue, which is the key of its result. */
function queuedJobs(contents: Contents): string[] {
  const payload = new RegExp(`${KEYS.results}\\w+/\\d+`);
  return entriesWithPrefix(contents, KEYS.queues).flatMap(([, { value }]) => payload.exec(value)?.[0] ?? []);
}

function untilJobsFinish(store: EtcdClient, before: Contents): Promise<unknown> {
  return eventually("the jobs to finish", WAIT, async () => {
    const contents = await readContents(store);
    checkNone(
      "jobs are stuck",
      queuedJobs(before).filter((result) => !contents.has(result)),
    );
    return true;
  });
}

async function checkInformers({ instances }: Application, store: EtcdClient): Promise<void> {
  for (const { name, informer } of instances) {
    const cache = new Map([...informer.entries()].map((entry) => [entry.keyText, entry]));
    checkEqual(`the informer of ${name}`, cache, await readContents(store, informer.revision));
  }
}

function untilWatched({ etcd }: Application, contents: Contents): Promise<unknown> {
  return eventually("the watch to deliver all puts", WAIT, () => {
    const undelivered = entriesWithPrefix(contents, KEYS.puts).filter(([, { modRevision }]) =>
      etcd.isEventMissing(modRevision),
    );
    checkNone(
      "events are missing",
      undelivered.map(([key]) => key),
    );
    return true;
  });
}

async function untilAuditedAndTraced({
  installation: { profile, machines },
  application,
}: Scenario): Promise<void> {
  const batches = profile.traceBatches;
  const { key } = application.etcd.puts.acknowledged.at(-1)!;
  await eventually(`an audit record of ${key}`, WAIT, () =>
    machines.some((machine) => readFileSync(profile.auditLogOf(machine)).includes(`"${key}"`)),
  );
  await eventually("new traces", WAIT, () => profile.traceBatches > batches);
}
