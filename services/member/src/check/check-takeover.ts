import { messageOf } from "@quorate/base";
import { configuredDataDir } from "@quorate/member-directory";
import { failure, inspectFileSystem, formatMebibytes, ok, warning, type Finding } from "@quorate/options";
import { parseStoreOptions } from "@quorate/raft-node";
import { checkAddresses } from "./addresses";
import { memberCheckPlan } from "./check-plan";
import { checkPeerFiles } from "./peers";
import { checkCertificates, checkPrograms, withoutDuplicates } from "./run-checks";
import { checkWritable } from "./data-directory";
import type { MemberOptions } from "../options/member-options";
import type { EtcdDirectory } from "../takeover/etcd-directory";
import type { EtcdStore } from "../takeover/etcd-store";
import { takeoverRefusals } from "../takeover/left-by-etcd";
import { directoryToTakeOver, FREE_BYTES_MIN, isEtcdRunning, readRunningEtcd } from "../takeover/prepare";
import { INCOMPLETE_REASON, checkPreparedData, type PreparedVerdict } from "../takeover/prepared-record";

/**
 * The fixed part of a takeover's downtime: stopping, starting, the ballot and the election. With this and the
 * next two figures, the estimate without a preparation is 1.2 to 2 times the restore of an etcd snapshot in
 * tests/performance/RESULTS.md. That leaves a margin for slower machines.
 */
const SWITCH_SECONDS = 4;
const BYTES_PER_SECOND = 60 * 1024 * 1024;
const ROWS_PER_SECOND = 50_000;
/** A store needs more disk space than its rows during RocksDB compactions. */
const DISK_SPACE_FACTOR = 1.5;
const SAMPLES = 16;
const SAMPLE_ROWS = 64;
/** What bbolt needs for a row besides its value. */
const ROW_OVERHEAD_BYTES = 40;
const PREPARE_REMEDY =
  "Run `quorate takeover prepare` on every member, shortly before the switch or with --follow.";

interface ConversionCost {
  readonly bytes: number;
  readonly seconds: number;
}

/**
 * Checks whether a member with these options could take over the etcd on this machine, and what that would
 * cost. Changes nothing. Checks of the machine and the addresses are reported only if they fail.
 */
export async function checkTakeover(options: MemberOptions): Promise<Finding[]> {
  const plan = memberCheckPlan(options);
  const { findings, isRunning } = await checkDirectory(options);
  const certificates = [
    ...(await checkCertificates(plan)),
    ...(plan.peers === undefined ? [] : checkPeerFiles(plan.peers)),
  ];
  // A running etcd uses all addresses but the broker's. Without --listen-nats-url, the member chooses a free
  // port for the broker.
  const mustBeFree = plan.listens.filter(({ flag, url }) =>
    flag === "--listen-nats-url" ? url === options.givenNatsUrl : !isRunning,
  );
  const machine = [...checkPrograms(plan), ...(await checkAddresses(mustBeFree, undefined))];
  return withoutDuplicates([
    ...findings,
    ...(certificates.length === 0 ? [ok("certificates", "no files are in use")] : certificates),
    ...machine.filter(({ state }) => state !== "ok"),
  ]);
}

async function checkDirectory(options: MemberOptions): Promise<{ findings: Finding[]; isRunning: boolean }> {
  try {
    const directory = directoryToTakeOver(options);
    const etcd = await readRunningEtcd(options, undefined);
    const isRunning = await isEtcdRunning(etcd.databasePath);
    return { findings: etcdDataFindings(etcd, options, { directory, isRunning }), isRunning };
  } catch (error) {
    const isDenied = (error as NodeJS.ErrnoException).code === "EACCES";
    const remedy = isDenied ? "Run this as the user of etcd." : "See docs/tasks/coming-from-etcd.md.";
    const text = `${configuredDataDir(options)} can't be taken over: ${messageOf(error).replace(/\.$/, "")}`;
    return { findings: [failure("data of etcd", { text, remedy })], isRunning: true };
  }
}

function etcdDataFindings(
  etcd: EtcdDirectory,
  options: MemberOptions,
  { directory, isRunning }: { readonly directory: string; readonly isRunning: boolean },
): Finding[] {
  const verdict = checkPreparedData(directory, etcd);
  const copied = verdict.kind === "usable" ? verdict.record.progress.revision : 0;
  const {
    revision,
    all,
    rest: remaining,
  } = etcd.withStore((store) => {
    const total = estimateCost(store);
    const remainingFraction = copied >= store.revision ? 0 : 1 - store.history.fractionBefore(copied + 1);
    return {
      revision: store.revision,
      all: total,
      rest: { bytes: remainingFraction * total.bytes, seconds: remainingFraction * total.seconds },
    };
  });
  const { length } = etcd.members.all;
  const summary = `${length} member${length === 1 ? "" : "s"}, revision ${revision}, ${formatMebibytes(all.bytes)}`;
  const unprepared = `about ${Math.round(SWITCH_SECONDS + all.seconds)} s without a preparation`;
  const now =
    copied > 0 ? `, ${Math.round(SWITCH_SECONDS + remaining.seconds)} s with what is prepared now` : "";
  return [
    ok("data of etcd", `${String(etcd)}, ${isRunning ? "running" : "stopped"}: ${summary}`),
    ...takeoverRefusals(etcd).map((why) => {
      const [, text = why, remedy = ""] =
        /^(.*?)\.(?: Nothing was changed\.)?(?: ([A-Z].*))?$/s.exec(why) ?? [];
      return failure("refused", {
        text,
        remedy: remedy.replace("Start etcd again", "Run etcd") || "Use a later Quorate.",
      });
    }),
    ...checkWritable(directory),
    diskSpaceFinding(directory, remaining.bytes),
    ...quotaFindings(all.bytes, parseStoreOptions(options).quotaBytes),
    preparedFinding(verdict, revision),
    ok(
      "outage",
      `${unprepared}, ${SWITCH_SECONDS} s with a fresh one${now}, if all etcds are killed and switched at once`,
    ),
  ];
}

/**
 * Estimates the cost of converting the whole database. It is an upper bound, because free pages count too.
 */
function estimateCost({ reader: { meta }, history, revision }: EtcdStore): ConversionCost {
  let rows = 0;
  let sampled = 0;
  for (let sample = 0; sample < SAMPLES; sample += 1) {
    const end = rows + SAMPLE_ROWS;
    for (const { row } of history.changes(Math.floor((revision * sample) / SAMPLES))) {
      sampled += row.value.length + ROW_OVERHEAD_BYTES;
      rows += 1;
      if (rows === end) break;
    }
  }
  const bytes = meta.highWater * meta.pageBytes;
  const allRows = rows === 0 ? 0 : (bytes * rows) / sampled;
  return { bytes, seconds: bytes / BYTES_PER_SECOND + allRows / ROWS_PER_SECOND };
}

function diskSpaceFinding(directory: string, bytes: number): Finding {
  const { freeBytes } = inspectFileSystem(directory);
  const needed = DISK_SPACE_FACTOR * bytes + FREE_BYTES_MIN;
  const text = `up to ${formatMebibytes(needed)} more are needed, and ${formatMebibytes(freeBytes)} are free`;
  if (freeBytes >= needed) return ok("room", text);
  const remedy = "Make room on this disk. After `etcdctl defrag`, the estimate leaves out etcd's free pages.";
  return (freeBytes < bytes ? failure : warning)("room", { text, remedy });
}

function quotaFindings(bytes: number, quotaBytes: number): Finding[] {
  if (bytes <= quotaBytes) return [];
  const text = `etcd's database is above the quota of ${formatMebibytes(quotaBytes)}, so Quorate may raise the alarm NOSPACE`;
  return [warning("quota", { text, remedy: "Raise --quota-backend-bytes, or compact etcd." })];
}

function preparedFinding(verdict: PreparedVerdict, revision: number): Finding {
  const subject = "prepared data";
  if (verdict.kind === "none") return warning(subject, { text: "there are none", remedy: PREPARE_REMEDY });
  if (verdict.kind === "usable") {
    const copied = verdict.record.progress.revision;
    return ok(subject, `up to revision ${copied}; ${revision - copied} revisions are newer`);
  }
  const why = verdict.kind === "unusable" ? verdict.why : INCOMPLETE_REASON;
  return warning(subject, { text: `a member would convert anew, because ${why}`, remedy: PREPARE_REMEDY });
}
