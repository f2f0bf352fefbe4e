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
 * The fixed part of the downtime when Quorate takes over from etcd. It covers stopping etcd, starting
 * Quorate, choosing whose log to continue, and electing a leader.
 *
 * The whole downtime is estimated from this constant and the two conversion rates below. For data that
 * `quorate takeover prepare` has not converted in advance, the estimate is 1.2 to 2 times the measured time
 * for restoring an etcd snapshot (tests/performance/RESULTS.md). That leaves a margin for slower machines.
 */
const FIXED_DOWNTIME_SECONDS = 4;
const CONVERTED_BYTES_PER_SECOND = 60 * 1024 * 1024;
const CONVERTED_ROWS_PER_SECOND = 50_000;
/**
 * The disk space that the converted store needs, as a multiple of its data. RocksDB compactions need the
 * extra space.
 */
const DISK_SPACE_FACTOR = 1.5;
/** The number of places in etcd's history at which rows are sampled, to estimate the average row size. */
const SAMPLE_COUNT = 16;
const ROWS_PER_SAMPLE = 64;
/** What bbolt needs for a row besides its value. */
const ROW_OVERHEAD_BYTES = 40;
const PREPARE_REMEDY =
  "Run `quorate takeover prepare` on every member, shortly before the switch or with --follow.";

/** The size of etcd's data, and the time for converting them to Quorate's format. */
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
  const { findings, isRunning: isEtcdUp } = await checkDirectory(options);
  const certificateFindings = [
    ...(await checkCertificates(plan)),
    ...(plan.peers === undefined ? [] : checkPeerFiles(plan.peers)),
  ];
  // Decide which addresses must be free now. A running etcd occupies all listen addresses except the
  // broker's, so those are checked only if etcd is stopped. The broker's address is checked only if
  // `--listen-nats-url` sets it, because otherwise the member chooses a free port.
  const addressesToCheck = plan.listenAddresses.filter(({ flag, url }) =>
    flag === "--listen-nats-url" ? url === options.givenNatsUrl : !isEtcdUp,
  );
  const machineFindings = [...checkPrograms(plan), ...(await checkAddresses(addressesToCheck, undefined))];
  return withoutDuplicates([
    ...findings,
    ...(certificateFindings.length === 0 ? [ok("certificates", "no files are in use")] : certificateFindings),
    ...machineFindings.filter(({ state }) => state !== "ok"),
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
  const preparedDataVerdict = checkPreparedData(directory, etcd);
  const preparedRevision =
    preparedDataVerdict.kind === "usable" ? preparedDataVerdict.record.progress.revision : 0;
  const {
    revision,
    all: totalCost,
    rest: remainingCost,
  } = etcd.withStore((store) => {
    const total = estimateCost(store);
    const remainingFraction =
      preparedRevision >= store.revision ? 0 : 1 - store.history.fractionBefore(preparedRevision + 1);
    return {
      revision: store.revision,
      all: total,
      rest: { bytes: remainingFraction * total.bytes, seconds: remainingFraction * total.seconds },
    };
  });
  const { length } = etcd.members.all;
  const summary = `${length} member${length === 1 ? "" : "s"}, revision ${revision}, ${formatMebibytes(totalCost.bytes)}`;
  const unpreparedDowntimeText = `about ${Math.round(FIXED_DOWNTIME_SECONDS + totalCost.seconds)} s without a preparation`;
  const preparedDowntimeText =
    preparedRevision > 0
      ? `, ${Math.round(FIXED_DOWNTIME_SECONDS + remainingCost.seconds)} s with what is prepared now`
      : "";
  return [
    ok("data of etcd", `${String(etcd)}, ${isRunning ? "running" : "stopped"}: ${summary}`),
    ...takeoverRefusals(etcd).map((refusalText) => {
      const [, text = refusalText, remedy = ""] =
        /^(.*?)\.(?: Nothing was changed\.)?(?: ([A-Z].*))?$/s.exec(refusalText) ?? [];
      return failure("refused", {
        text,
        remedy: remedy.replace("Start etcd again", "Run etcd") || "Use a later Quorate.",
      });
    }),
    ...checkWritable(directory),
    diskSpaceFinding(directory, remainingCost.bytes),
    ...quotaFindings(totalCost.bytes, parseStoreOptions(options).quotaBytes),
    describePreparedData(preparedDataVerdict, revision),
    ok(
      "outage",
      `${unpreparedDowntimeText}, ${FIXED_DOWNTIME_SECONDS} s with a fresh one${preparedDowntimeText}, if all etcds are killed and switched at once`,
    ),
  ];
}

/**
 * Estimates the size and the time of converting etcd's whole database. The estimate is an upper bound,
 * because the database's free pages are counted too.
 */
function estimateCost({ reader: { meta }, history, revision }: EtcdStore): ConversionCost {
  let sampledRows = 0;
  let sampledBytes = 0;
  for (let sample = 0; sample < SAMPLE_COUNT; sample += 1) {
    const rowsAfterThisSample = sampledRows + ROWS_PER_SAMPLE;
    for (const { row } of history.changes(Math.floor((revision * sample) / SAMPLE_COUNT))) {
      sampledBytes += row.value.length + ROW_OVERHEAD_BYTES;
      sampledRows += 1;
      if (sampledRows === rowsAfterThisSample) break;
    }
  }
  const bytes = meta.highWater * meta.pageBytes;
  const estimatedRowCount = sampledRows === 0 ? 0 : (bytes * sampledRows) / sampledBytes;
  return {
    bytes,
    seconds: bytes / CONVERTED_BYTES_PER_SECOND + estimatedRowCount / CONVERTED_ROWS_PER_SECOND,
  };
}

function diskSpaceFinding(directory: string, bytes: number): Finding {
  const { freeBytes } = inspectFileSystem(directory);
  const neededBytes = DISK_SPACE_FACTOR * bytes + FREE_BYTES_MIN;
  const text = `up to ${formatMebibytes(neededBytes)} more are needed, and ${formatMebibytes(freeBytes)} are free`;
  if (freeBytes >= neededBytes) return ok("room", text);
  const remedy = "Make room on this disk. After `etcdctl defrag`, the estimate leaves out etcd's free pages.";
  return (freeBytes < bytes ? failure : warning)("room", { text, remedy });
}

function quotaFindings(bytes: number, quotaBytes: number): Finding[] {
  if (bytes <= quotaBytes) return [];
  const text = `etcd's database is above the quota of ${formatMebibytes(quotaBytes)}, so Quorate may raise the alarm NOSPACE`;
  return [warning("quota", { text, remedy: "Raise --quota-backend-bytes, or compact etcd." })];
}

/**
 * Reports whether `quorate takeover prepare` has converted etcd's data in advance, and up to which revision.
 */
function describePreparedData(verdict: PreparedVerdict, revision: number): Finding {
  const subject = "prepared data";
  if (verdict.kind === "none") return warning(subject, { text: "there are none", remedy: PREPARE_REMEDY });
  if (verdict.kind === "usable") {
    const preparedRevision = verdict.record.progress.revision;
    return ok(
      subject,
      `up to revision ${preparedRevision}; ${revision - preparedRevision} revisions are newer`,
    );
  }
  const why = verdict.kind === "unusable" ? verdict.why : INCOMPLETE_REASON;
  return warning(subject, { text: `a member would convert anew, because ${why}`, remedy: PREPARE_REMEDY });
}
