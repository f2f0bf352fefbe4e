import { hexId } from "@quorate/base";
import { responseHeader } from "@quorate/client/internal";
import { saturatingNumber, unsignedId, type etcdserverpb } from "@quorate/protocol";
import { headerFields } from "../output/kv-fields";
import { headerJson } from "../output/kv-json";
import { fieldLines, jsonLine, textLine, withoutZeros, type OutputFormat } from "../output/output-format";
import { renderRows, sizeText } from "./etcdctl-output";

export interface EndpointHealth {
  readonly endpoint: string;
  readonly tookMs: number;
  /** Why the member is unhealthy, or an empty string if it is healthy. */
  readonly error: string;
}

export interface EndpointResponse<T> {
  readonly endpoint: string;
  readonly response: T;
}

export function healthLine({ endpoint, tookMs, error }: EndpointHealth): Uint8Array {
  return textLine(
    error === ""
      ? `${endpoint} is healthy: successfully committed proposal: took = ${goDurationText(tookMs)}`
      : `${endpoint} is unhealthy: failed to commit proposal: ${error}`,
  );
}

export function renderHealth(
  results: readonly EndpointHealth[],
  format: Exclude<OutputFormat, "simple">,
): Uint8Array {
  const healthRows = results.map(({ endpoint, tookMs, error }) => ({
    endpoint,
    health: error === "",
    took: goDurationText(tookMs),
    error,
  }));
  switch (format) {
    case "json":
      return jsonLine(healthRows.map((row) => ({ ...row, error: row.error || undefined })));
    case "fields":
      return Buffer.concat(
        healthRows.flatMap(({ endpoint, health, took, error }) => [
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
        healthRows.map((row) => Object.values(row)),
        format,
      );
  }
}

const STATUS_TABLE_HEADER = [
  ...["ENDPOINT", "ID", "VERSION", "DB SIZE", "IS LEADER", "IS LEARNER"],
  ...["RAFT TERM", "RAFT INDEX", "RAFT APPLIED INDEX", "ERRORS"],
];

export function renderStatuses(
  statuses: readonly EndpointResponse<etcdserverpb.StatusResponse>[],
  format: OutputFormat,
): Uint8Array {
  const decodedStatuses = statuses.map(({ endpoint, response }) => ({
    endpoint,
    header: responseHeader(response),
    version: response.version,
    dbSize: saturatingNumber(response.dbSize),
    leader: unsignedId(response.leader),
    raftIndex: saturatingNumber(response.raftIndex),
    raftTerm: saturatingNumber(response.raftTerm),
    raftAppliedIndex: saturatingNumber(response.raftAppliedIndex),
    errors: response.errors,
    dbSizeInUse: saturatingNumber(response.dbSizeInUse),
    isLearner: response.isLearner,
    storageVersion: response.storageVersion,
    dbSizeQuota: saturatingNumber(response.dbSizeQuota),
  }));
  if (format === "json")
    return jsonLine(
      decodedStatuses.map(({ endpoint, header, ...fields }) => ({
        Endpoint: endpoint,
        Status: withoutZeros({ header: headerJson(header), ...fields }),
      })),
    );
  if (format === "fields")
    return Buffer.concat(
      decodedStatuses.flatMap((status) => [
        fieldLines([
          ...headerFields(status.header),
          ["Version", status.version],
          ["DBSize", status.dbSize],
          ["Leader", status.leader],
          ["IsLearner", status.isLearner],
          ["RaftIndex", status.raftIndex],
          ["RaftTerm", status.raftTerm],
          ["RaftAppliedIndex", status.raftAppliedIndex],
        ]),
        textLine(`"Errors" : [${status.errors.join(" ")}]`),
        fieldLines([["Endpoint", status.endpoint]]),
        textLine(""),
      ]),
    );
  const rows = decodedStatuses.map(({ header: { memberId }, ...status }) => [
    ...[
      status.endpoint,
      hexId(memberId),
      status.version,
      sizeText(status.dbSize),
      status.leader === memberId,
    ],
    ...[
      status.isLearner,
      status.raftTerm,
      status.raftIndex,
      status.raftAppliedIndex,
      status.errors.join(", "),
    ],
  ]);
  return renderRows(STATUS_TABLE_HEADER, rows, format);
}

export function renderHashes(
  hashes: readonly EndpointResponse<etcdserverpb.HashKVResponse>[],
  format: OutputFormat,
): Uint8Array {
  if (format === "json")
    return jsonLine(
      hashes.map(({ endpoint, response }) => ({
        Endpoint: endpoint,
        HashKV: withoutZeros({
          header: headerJson(responseHeader(response)),
          hash: response.hash,
          compact_revision: saturatingNumber(response.compactRevision),
          hash_revision: saturatingNumber(response.hashRevision),
        }),
      })),
    );
  if (format === "fields")
    return Buffer.concat(
      hashes.flatMap(({ endpoint, response }) => [
        fieldLines([
          ...headerFields(responseHeader(response)),
          ["Endpoint", endpoint],
          ["Hash", response.hash],
        ]),
        textLine(""),
      ]),
    );
  return renderRows(
    ["ENDPOINT", "HASH"],
    hashes.map(({ endpoint, response }) => [endpoint, response.hash]),
    format,
  );
}

function goDurationText(milliseconds: number): string {
  if (milliseconds < 1000) return `${Number(milliseconds.toFixed(6))}ms`;
  return `${Number((milliseconds / 1000).toFixed(6))}s`;
}
