import { hexId } from "@quorate/base";
import { responseHeader } from "@quorate/client/internal";
import { saturatingNumber, unsignedId, type etcdserverpb } from "@quorate/protocol";
import { headerFields } from "../output/kv-fields";
import { headerJson } from "../output/kv-json";
import { fieldLines, jsonLine, textLine, withoutZeros, type OutputFormat } from "../output/output-format";
import { renderRows, sizeText } from "./etcdctl-output";

export interface Health {
  readonly endpoint: string;
  readonly tookMs: number;
  /** Empty: the member is healthy. */
  readonly error: string;
}

export interface Answered<T> {
  readonly endpoint: string;
  readonly answer: T;
}

export function healthLine({ endpoint, tookMs, error }: Health): Uint8Array {
  return textLine(
    error === ""
      ? `${endpoint} is healthy: successfully committed proposal: took = ${timeText(tookMs)}`
      : `${endpoint} is unhealthy: failed to commit proposal: ${error}`,
  );
}

export function renderHealth(all: readonly Health[], format: Exclude<OutputFormat, "simple">): Uint8Array {
  const shown = all.map(({ endpoint, tookMs, error }) => ({
    endpoint,
    health: error === "",
    took: timeText(tookMs),
    error,
  }));
  switch (format) {
    case "json":
      return jsonLine(shown.map((one) => ({ ...one, error: one.error || undefined })));
    case "fields":
      return Buffer.concat(
        shown.flatMap(({ endpoint, health, took, error }) => [
          fieldLines([
            ["Endpoint", endpoint],
            ["Health", health],
          ]),
          ...[`"Took" : ${took}`, `"Error" : ${error}`, ""].map(textLine),
        ]),
      );
    case "table":
      return renderRows(
        ["ENDPOINT", "HEALTH", "TOOK", "ERROR"],
        shown.map((one) => Object.values(one)),
        format,
      );
  }
}

const STATUS_HEAD = [
  ...["ENDPOINT", "ID", "VERSION", "DB SIZE", "IS LEADER", "IS LEARNER"],
  ...["RAFT TERM", "RAFT INDEX", "RAFT APPLIED INDEX", "ERRORS"],
];

export function renderStatuses(
  all: readonly Answered<etcdserverpb.StatusResponse>[],
  format: OutputFormat,
): Uint8Array {
  const shown = all.map(({ endpoint, answer }) => ({
    endpoint,
    header: responseHeader(answer),
    version: answer.version,
    dbSize: saturatingNumber(answer.dbSize),
    leader: unsignedId(answer.leader),
    raftIndex: saturatingNumber(answer.raftIndex),
    raftTerm: saturatingNumber(answer.raftTerm),
    raftAppliedIndex: saturatingNumber(answer.raftAppliedIndex),
    errors: answer.errors,
    dbSizeInUse: saturatingNumber(answer.dbSizeInUse),
    isLearner: answer.isLearner,
    storageVersion: answer.storageVersion,
    dbSizeQuota: saturatingNumber(answer.dbSizeQuota),
  }));
  if (format === "json")
    return jsonLine(
      shown.map(({ endpoint, header, ...rest }) => ({
        Endpoint: endpoint,
        Status: withoutZeros({ header: headerJson(header), ...rest }),
      })),
    );
  if (format === "fields")
    return Buffer.concat(
      shown.flatMap((one) => [
        fieldLines([
          ...headerFields(one.header),
          ["Version", one.version],
          ["DBSize", one.dbSize],
          ["Leader", one.leader],
          ["IsLearner", one.isLearner],
          ["RaftIndex", one.raftIndex],
          ["RaftTerm", one.raftTerm],
          ["RaftAppliedIndex", one.raftAppliedIndex],
        ]),
        textLine(`"Errors" : [${one.errors.join(" ")}]`),
        fieldLines([["Endpoint", one.endpoint]]),
        textLine(""),
      ]),
    );
  const rows = shown.map(({ header: { memberId }, ...one }) => [
    ...[one.endpoint, hexId(memberId), one.version, sizeText(one.dbSize), one.leader === memberId],
    ...[one.isLearner, one.raftTerm, one.raftIndex, one.raftAppliedIndex, one.errors.join(", ")],
  ]);
  return renderRows(STATUS_HEAD, rows, format);
}

export function renderHashes(
  all: readonly Answered<etcdserverpb.HashKVResponse>[],
  format: OutputFormat,
): Uint8Array {
  if (format === "json")
    return jsonLine(
      all.map(({ endpoint, answer }) => ({
        Endpoint: endpoint,
        HashKV: withoutZeros({
          header: headerJson(responseHeader(answer)),
          hash: answer.hash,
          compact_revision: saturatingNumber(answer.compactRevision),
          hash_revision: saturatingNumber(answer.hashRevision),
        }),
      })),
    );
  if (format === "fields")
    return Buffer.concat(
      all.flatMap(({ endpoint, answer }) => [
        fieldLines([...headerFields(responseHeader(answer)), ["Endpoint", endpoint], ["Hash", answer.hash]]),
        textLine(""),
      ]),
    );
  return renderRows(
    ["ENDPOINT", "HASH"],
    all.map(({ endpoint, answer }) => [endpoint, answer.hash]),
    format,
  );
}

function timeText(milliseconds: number): string {
  const [amount, unit] = milliseconds < 1000 ? [milliseconds, "ms"] : [milliseconds / 1000, "s"];
  return `${Number(amount.toFixed(6))}${unit}`;
}
