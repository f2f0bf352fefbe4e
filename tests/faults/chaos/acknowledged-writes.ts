import { setTimeout as pause } from "node:timers/promises";

import { randomInteger, seededPrng } from "@quorate/base";

import { checkHashes } from "../../consistency/checkers/durability";
import { orderViolations, WriteLoad } from "../../e2e/support/write-load";
import { EtcdClient, etcdMethods } from "../../harness/etcd-client";
import { LinkedCluster } from "../../harness/linked-cluster";
import { settledMemberStates } from "../../harness/member-states";
import { exitViolations } from "./exit-violations";
import { saveFailureEvidence } from "./failure-directory";
import type { NemesisContext } from "./nemesis";
import { nemesisOf, NODE_FLAGS, nodeEnvironment, type Fault } from "./nemeses";
import type { RoundReport, Topology } from "./round";

export interface AcknowledgedWritesOptions {
  /** The number of acknowledged writes to reach. */
  readonly count: number;
  readonly fault: Fault;
  readonly seed: number;
  readonly topology: Topology;
  readonly faultMsMax: number;
  readonly command: string;
}

const GATEWAYS = 3;
const WRITERS_PER_GATEWAY = 48;
/** The fewest acknowledged writes between two faults. The earlier fault is healed by then. */
const WRITES_BETWEEN_FAULTS = 2000;
const WITHIN_MS = 90_000;
const VIOLATIONS_SHOWN_MAX = 20;

/**
 * Repeats one fault until enough writes are acknowledged. Then no acknowledged write may be missing,
 * revisions must be unique and follow real time, and all members must be equal.
 */
export async function runAcknowledgedWrites(
  options: AcknowledgedWritesOptions,
  onProgress: (line: string) => void,
): Promise<Pick<RoundReport, "kind" | "text">> {
  const journal: string[] = [];
  const record = (line: string): void => {
    journal.push(line);
    onProgress(line);
  };
  const { members, brokers } = options.topology;
  await using cluster = await LinkedCluster.start({
    ...{ members, brokers, gateways: GATEWAYS, fanouts: 1, direct: true },
    nodeFlags: NODE_FLAGS,
    environmentOf: (membersDir, name) => nodeEnvironment([options.fault], membersDir, name),
  });
  const clients = cluster
    .namesOf("kv-gateway")
    .map((name) => new EtcdClient({ address: cluster.address(name), deadlineMs: 10_000 }));
  const loads = clients.map(
    (client, index) => new WriteLoad({ prefix: `writes/${index}/`, writers: WRITERS_PER_GATEWAY }, client),
  );
  const acknowledged = (): number => loads.reduce((sum, load) => sum + load.acknowledged.length, 0);
  const problems: string[] = [];
  let faults = 0;
  const from = performance.now();
  try {
    const prng = seededPrng(options.seed);
    const context: NemesisContext = { cluster, prng, compact: async () => 0 };
    await loads[0]!.untilAcknowledged(100, WITHIN_MS);
    while (acknowledged() < options.count || faults === 0) {
      const nemesis = nemesisOf(options.fault, context);
      const description = await nemesis.start();
      await pause(randomInteger(prng, 100, options.faultMsMax));
      await nemesis.heal();
      cluster.healAll();
      faults += 1;
      await cluster.untilWritable(WITHIN_MS);
      await loads[0]!.untilAcknowledged(WRITES_BETWEEN_FAULTS / GATEWAYS, WITHIN_MS);
      record(`fault ${faults}: ${description}; ${acknowledged()} writes acknowledged`);
    }
    for (const load of loads) await load.stop();
    const states = await settledMemberStates(cluster, WITHIN_MS);
    if (new Set(states.map(({ effectHash }) => effectHash)).size > 1)
      problems.push(`the members differ: ${JSON.stringify(states.map(({ effectHash }) => effectHash))}`);
    checkHashes(await fetchHashes(clients, states[0]!.revision));
    for (const load of loads) problems.push(...(await load.violations()));
    problems.push(...orderViolations(loads.flatMap((load) => load.acknowledged)));
    problems.push(...exitViolations(cluster, new Map([[options.fault, faults]])));
  } catch (error) {
    problems.push(String(error), ...(error instanceof Error ? [String(error.cause)] : []));
  } finally {
    for (const load of loads) await load.stop();
    for (const client of clients) client.close();
  }
  const seconds = (performance.now() - from) / 1000;
  const failed = loads.reduce((sum, load) => sum + load.failed.length, 0);
  const figures =
    `${options.fault}, members=${members}, seed ${options.seed}: ${acknowledged()} writes acknowledged, ` +
    `${failed} of unknown outcome, ${faults} faults, longest gap ${Math.round(longestGapMs(loads))} ms, ` +
    `${Math.round(seconds)} s, ${problems.length} violations`;
  if (problems.length === 0) return { kind: "kept", text: figures };
  const shown = problems.slice(0, VIOLATIONS_SHOWN_MAX);
  const evidenceDirectory = saveFailureEvidence({
    cluster,
    run: undefined,
    journal,
    problems,
    command: options.command,
  });
  const text = [
    figures,
    ...shown,
    `Everything is kept in ${evidenceDirectory}`,
    `Again: ${options.command}`,
  ].join("\n");
  return { kind: "broken", text };
}

/** The longest time without an acknowledged write at any gateway. */
function longestGapMs(loads: readonly WriteLoad[]): number {
  const times = loads
    .flatMap((load) => load.acknowledged.map(({ returnedAt }) => returnedAt))
    .sort((a, b) => a - b);
  return times.reduce((longest, time, index) => Math.max(longest, time - (times[index - 1] ?? time)), 0);
}

function fetchHashes(clients: readonly EtcdClient[], revision: number) {
  return Promise.all(
    clients.map(async (client) => {
      const { header, hash, compactRevision } = await client.call(etcdMethods.hashKv, { revision });
      return { member: String(header?.memberId), revision, compactRevision: Number(compactRevision), hash };
    }),
  );
}
