import { spawn } from "node:child_process";
import { randomBytes, randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { CapturedOutput, killAndWait } from "../../harness/child-process";
import { findProgram } from "../../harness/etcd-server";
import { eventually } from "../../harness/eventually";
import { openTarget } from "../load-target";
import type { Member } from "./stores";

export const VALUE_BYTES = 256;
/** The pause between the puts of a probe that keeps a pace. */
const PACE_MS = 10;
const WITHIN = { withinMs: 60_000 };
/** Acknowledged puts before a kill, and after it. */
const PUTS_AROUND_KILL = 30;
const COUNTED_PUTS = 100;

/**
 * Returns the milliseconds from the start of each put to its event, which another connection gets. They are
 * sorted.
 */
export async function watchDelays({ address }: Member, seconds: number): Promise<Float64Array> {
  await using writer = await openTarget(address);
  await using watcher = await openTarget(address);
  const key = Buffer.from(`watched/${randomUUID()}`);
  const delays: number[] = [];
  await watcher.watch(key, (value) => delays.push(performance.now() - Buffer.from(value).readDoubleBE()));
  const until = performance.now() + seconds * 1000;
  do {
    const value = randomBytes(VALUE_BYTES);
    const events = delays.length + 1;
    value.writeDoubleBE(performance.now());
    await writer.put(key, value);
    await sleep(PACE_MS);
    // With a history of one value, JetStream may skip a value that is overwritten before it was delivered.
    await eventually("the event of a put", WITHIN, () => delays.length === events);
  } while (performance.now() < until);
  return Float64Array.from(delays).sort();
}

/**
 * Kills the leader, and returns the longest time in milliseconds without an acknowledged put. The client is
 * at a follower and starts its puts at a steady pace, so neither its reconnecting nor its timeouts count.
 */
export async function failoverGap(leader: Member, follower: Member): Promise<number> {
  await using writer = await openTarget(follower.address);
  const value = randomBytes(VALUE_BYTES);
  const acknowledged: { startedAt: number; at: number }[] = [];
  let puts = 0;
  const pace = setInterval(() => {
    const startedAt = performance.now();
    writer.put(Buffer.from(`failover/${(puts += 1)}`), value).then(
      () => acknowledged.push({ startedAt, at: performance.now() }),
      () => undefined, // A failed put is a part of the gap.
    );
  }, PACE_MS);
  const putsSince = (time: number): Promise<boolean> =>
    eventually("puts to be acknowledged", WITHIN, () => {
      return acknowledged.filter(({ startedAt }) => startedAt > time).length >= PUTS_AROUND_KILL;
    });
  try {
    await putsSince(0);
    const last = acknowledged.length - 1;
    for (const pid of leader.pids) process.kill(pid, "SIGKILL");
    await putsSince(performance.now());
    const times = acknowledged.slice(last).map(({ at }) => at);
    return Math.max(...times.slice(1).map((time, before) => time - times[before]!));
  } finally {
    clearInterval(pace);
  }
}

/**
 * Counts the syncs of a member for each put of a single caller.
 *
 * @returns Their mean, or `undefined` without strace.
 */
export async function syncsPerPut(members: readonly [Member, ...Member[]]): Promise<number | undefined> {
  const program = findProgram("strace");
  if (program === undefined) return undefined;
  await using writer = await openTarget(members[0].address);
  const pids = members.flatMap((member) => member.pids);
  const strace = spawn(program, ["-f", "-e", "trace=fsync,fdatasync", "-p", pids.join()]);
  const output = new CapturedOutput(strace);
  const count = (pattern: RegExp): number => output.stderr.match(pattern)?.length ?? 0;
  try {
    await eventually("strace to attach", WITHIN, () => {
      return strace.exitCode !== null || count(/ attached/g) >= pids.length;
    });
    // The system may forbid tracing.
    if (strace.exitCode !== null) return undefined;
    for (let put = 0; put < COUNTED_PUTS; put += 1)
      await writer.put(Buffer.from(`synced/${put}`), randomBytes(VALUE_BYTES));
  } finally {
    await killAndWait(strace, "SIGTERM");
  }
  return count(/sync\(/g) / COUNTED_PUTS / members.length;
}
