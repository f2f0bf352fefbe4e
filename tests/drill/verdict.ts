import { readFileSync } from "node:fs";

import { orderViolations } from "../e2e/write-load";
import type { EtcdClient } from "../harness/etcd-client";
import { eventually } from "../harness/eventually";
import type { Count } from "../workloads/lock-contender";
import { WORKS_WITHIN_MS, type Application } from "./application/application";
import { KEYS } from "./application/keys";
import { longestGap } from "./application/progress";
import { checkNewestBackup } from "./backups";
import { checkEqual, checkNone, entriesBelow, readContents, type Contents } from "./contents";
import { check, type Scenario } from "./scenario";
import type { Cell, EventName } from "./table";

const WAIT = { withinMs: WORKS_WITHIN_MS, everyMs: 500 };
/** In these events the whole cluster is down, for as long as the operator takes. In all others, a session must survive. */
const OUTAGES: readonly EventName[] = ["stop-all", "quorum-loss", "restore", "failover", "failback"];
/** The longest time without any write in all other events. It allows for several elections on a busy machine. */
const DOWNTIME_MAX_MS = 15_000;

/**
 * Plays an event, and judges it as the application and its operator see it.
 *
 * @returns Also whether both are fit for another event.
 */
export async function judge(
  scenario: Scenario,
  event: EventName,
  play: (scenario: Scenario) => Promise<void>,
): Promise<{ readonly cell: Cell; readonly canGoOn: boolean }> {
  const { installation, application, findings } = scenario;
  const { etcd, instances, progress } = application;
  const [from, sessionsLost] = [performance.now(), etcd.sessionsLost];
  const isPlayed = await check(scenario, "operator", () => play(scenario));
  const duringEvent = findings.length;
  let [lost, to] = [0, performance.now()];
  if (isPlayed) {
    const stalled = await application.stalledParts();
    findings.push(...stalled);
    const { revision } = etcd.puts.acknowledged.at(-1)!;
    await check(scenario, "health", () => installation.untilHealthy());
    to = performance.now();
    // Members that return can disturb the application once more.
    const again = stalled.length === 0 ? application.stalledParts() : [];
    await check(scenario, "store", async () => (lost = await checkData(scenario, revision)));
    findings.push(...(await again));
    if (etcd.sessionsLost > sessionsLost && !OUTAGES.includes(event))
      findings.push("session: it has expired");
  }
  findings.push(
    ...[etcd, ...instances].flatMap(({ violations }) => violations.splice(0)),
    ...installation.units.flatMap((unit) => unit.takeCrashes()).map((crash) => `crash: ${crash}`),
  );

  const writes = progress.parts.filter(({ name }) => /^(?:puts|transactions|producer) /.test(name));
  const downtimeMs = longestGap(
    writes.flatMap(({ successes }) => successes),
    from,
    to,
  );
  const slowest = progress.parts
    .map(({ name, successes }) => ({ part: name, waitedMs: longestGap(successes, from, to) }))
    .reduce((one, other) => (other.waitedMs > one.waitedMs ? other : one));
  const canGoOn = isPlayed && findings.length === duringEvent;
  if (downtimeMs > DOWNTIME_MAX_MS && !OUTAGES.includes(event))
    findings.push(`downtime: no write succeeded for ${Math.round(downtimeMs / 1000)} s`);
  return {
    canGoOn,
    cell: {
      topology: installation.topology,
      event,
      downtimeMs,
      slowest,
      lost,
      findings: [...new Set(findings.splice(0))],
    },
  };
}

/** @param revision That of a write after the event. @returns The number of acknowledged writes that are gone. */
async function checkData(scenario: Scenario, revision: number): Promise<number> {
  const { installation, application } = scenario;
  const { ledger, etcd } = application;
  const store = installation.operator.client(installation.voters[0]!.name);
  const at = performance.now();
  const first = await readContents(store);
  await Promise.all([
    check(scenario, "jobs", () => untilJobsFinish(store, first)),
    check(scenario, "informer", () => checkInformers(application, store)),
    check(scenario, "watch", () => untilWatched(application, first)),
    check(scenario, "session", () =>
      eventually("the session to hold its lock", WAIT, async () =>
        (await readContents(store)).has(etcd.sessionKey ?? ""),
      ),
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
      ledger.missing(stored, at).map(({ key }) => key),
    ),
  );
  await check(scenario, "revisions", async () =>
    checkNone("puts are out of order", orderViolations(etcd.puts.acknowledged)),
  );
  scenario.findings.push(...brokenInvariants(contents));
  return ledger.settle(stored, at);
}

export function brokenInvariants(contents: Contents): string[] {
  const repeated = entriesBelow(contents, KEYS.once).find(([, { version }]) => version > 1);
  const balance = entriesBelow(contents, KEYS.accounts).reduce(
    (sum, [, { value }]) => sum + Number(value),
    0,
  );
  const { value, version } = contents.get(KEYS.count)!;
  const { count } = JSON.parse(value) as Count;
  return [
    ...(repeated === undefined ? [] : [`once: ${repeated[0]} was written ${repeated[1].version} times`]),
    ...(balance === 0 ? [] : [`transactions: the accounts add up to ${balance}`]),
    ...(count === version ? [] : [`lock: ${version} increments have counted to ${count}`]),
  ];
}

/** The payload of each job in a queue, which is the key of its result. */
function queuedJobs(contents: Contents): string[] {
  const payload = new RegExp(`${KEYS.results}\\w+/\\d+`);
  return entriesBelow(contents, KEYS.queues).flatMap(([, { value }]) => payload.exec(value)?.[0] ?? []);
}

function untilJobsFinish(store: EtcdClient, before: Contents): Promise<unknown> {
  return eventually("the jobs to finish", WAIT, async () => {
    const now = await readContents(store);
    checkNone(
      "jobs are stuck",
      queuedJobs(before).filter((result) => !now.has(result)),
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
    const owed = entriesBelow(contents, KEYS.puts).filter(([, { modRevision }]) =>
      etcd.isEventMissing(modRevision),
    );
    checkNone(
      "events are missing",
      owed.map(([key]) => key),
    );
    return true;
  });
}

async function untilAuditedAndTraced({
  installation: { profile, machines },
  application,
}: Scenario): Promise<void> {
  const [batches, { key }] = [profile.traceBatches, application.etcd.puts.acknowledged.at(-1)!];
  await eventually(`an audit record of ${key}`, WAIT, () =>
    machines.some((machine) => readFileSync(profile.auditLogOf(machine)).includes(`"${key}"`)),
  );
  await eventually("new traces", WAIT, () => profile.traceBatches > batches);
}
