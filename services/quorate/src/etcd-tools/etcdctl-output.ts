import { hexId, printable } from "@quorate/base";
import type { Alarm, Member, ResponseHeader, TransactionResult } from "@quorate/client";
import type { FileHash, SnapshotStatus } from "@quorate/etcd-data";
import { etcdserverpb } from "@quorate/protocol";
import { renderAlarms } from "../admin/members/alarm-command";
import {
  areRaftNodes,
  initialClusterValue,
  MEMBER_TABLE_HEADER,
  quorumWarning,
  memberRow,
  type NamedAddition,
  renderMemberAddition,
  renderMembershipChange,
  renderMembers,
} from "../admin/members/member-output";
import type { Renderer } from "../connection/printed-call";
import { goQuoted } from "../output/go-quote";
import { headerFields } from "../output/kv-fields";
import { headerJson, transactionJson } from "../output/kv-json";
import { renderTransaction } from "../output/kv-output";
import { wantsHex, type HexFlags } from "../output/simple-text";
import { fieldLines, jsonLine, textLines, withoutZeros, type OutputFormat } from "../output/output-format";

/**
 * Renders rows as comma-separated lines, or as a table in etcdctl's style. The table uses etcdctl's ASCII
 * borders, because scripts split its lines at "|".
 */
export function renderRows(
  columnTitles: readonly string[],
  rows: readonly (readonly (string | number | boolean)[])[],
  format: "simple" | "table",
): Uint8Array {
  const cellTexts = rows.map((row) => row.map((cell) => printable(String(cell))));
  if (format === "simple") return textLines(cellTexts.map((row) => row.join(", ")));
  const widths = columnTitles.map((title, column) =>
    cellTexts.reduce((widest, row) => Math.max(widest, row[column]!.length), title.length),
  );
  const borderLine = `+${widths.map((width) => "-".repeat(width + 2)).join("+")}+`;
  const formatRow = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padStart(widths[column]!)).join(" | ")} |`;
  const centredTitles = columnTitles.map((title, column) =>
    title.padEnd(Math.ceil((widths[column]! + title.length) / 2)),
  );
  return textLines([
    borderLine,
    formatRow(centredTitles),
    borderLine,
    ...cellTexts.map(formatRow),
    borderLine,
  ]);
}

/**
 * Formats a size as etcdctl does: in units of powers of 1000, with one decimal place if the number is below 10.
 */
export function sizeText(bytes: number): string {
  if (bytes < 10) return `${bytes} B`;
  const unitExponent = Math.floor(Math.log10(bytes) / 3);
  const tenthsOfUnit = Math.round((bytes / 1000 ** unitExponent) * 10);
  // Go rounds half to even, so 10.5 becomes 10.
  const amount =
    tenthsOfUnit < 100
      ? (tenthsOfUnit / 10).toFixed(1)
      : Math.round((tenthsOfUnit - (tenthsOfUnit % 20 === 5 ? 1 : 0)) / 10);
  return `${amount} ${["B", "kB", "MB", "GB", "TB", "PB"][unitExponent]!}`;
}

export function renderSnapshotStatus(status: SnapshotStatus, format: OutputFormat): Uint8Array {
  const { hash, revision, totalKey, totalSize } = status;
  if (format === "json") return jsonLine({ hash, revision, totalKey, totalSize });
  if (format === "fields")
    return fieldLines(Object.entries({ Hash: hash, Revision: revision, Keys: totalKey, Size: totalSize }));
  const row = [hash.toString(16), revision, totalKey, sizeText(totalSize)];
  return renderRows(["HASH", "REVISION", "TOTAL KEYS", "TOTAL SIZE"], [row], format);
}

export function renderFileHash(fileHash: FileHash, format: OutputFormat): Uint8Array {
  const { hash, hashRevision, compactRevision } = fileHash;
  if (format === "json") return jsonLine({ hash, hashRevision, compactRevision });
  const fields = { Hash: hash, "Hash revision": hashRevision, "Compact revision": compactRevision };
  if (format === "fields") return fieldLines(Object.entries(fields));
  return renderRows(
    Object.keys(fields).map((name) => name.toUpperCase()),
    [Object.values(fields)],
    format,
  );
}

export function renderEtcdctlTransaction(result: TransactionResult, format: OutputFormat): Uint8Array {
  if (format !== "json") return renderTransaction(result, format);
  const responseFieldNames = {
    put: "response_put",
    range: "response_range",
    delete: "response_delete_range",
    txn: "response_txn",
  };
  return jsonLine(transactionJson(result, responseFieldNames));
}

export function etcdctlMemberRenderer(flags: HexFlags): Renderer<readonly Member[]> {
  return (members, format, header) => {
    if (format === "json" && wantsHex(flags)) return renderMembersInHex(members, header);
    if (format === "json" || format === "fields") return renderMembers(members, format, header);
    return renderRows(
      MEMBER_TABLE_HEADER,
      members.map((member) => memberRow(member, ",")),
      format,
    );
  };
}

function renderMembersInHex(
  members: readonly Member[],
  { clusterId, memberId, term }: ResponseHeader,
): Uint8Array {
  return jsonLine({
    header: { cluster_id: hexId(clusterId), member_id: hexId(memberId), raft_term: term },
    members: members.map(({ id, name, peerUrls, clientUrls, isLearner }) => ({
      ID: hexId(id),
      name,
      peerURLs: peerUrls,
      // With --hex, etcdctl 3.5 misspells this field as `clientURLS`, and omits `isLearner`. Print both
      // spellings, because scripts may read either.
      clientURLS: clientUrls.length === 0 ? null : clientUrls,
      ...withoutZeros({ clientURLs: clientUrls, isLearner }),
    })),
  });
}

/**
 * Formats the result of `member add` as etcdctl does. Start scripts evaluate these lines in a shell, so any
 * advice goes to standard error.
 *
 * If the cluster consists of standalone raft-nodes, Quorate's own format is used instead, because a raft-node
 * doesn't read etcd's variables.
 */
export function renderEtcdctlAddition(
  memberName: string,
  memberAddition: NamedAddition,
  format: OutputFormat,
): Uint8Array {
  const isThroughBroker = memberAddition.cluster !== undefined;
  if (format !== "simple" || isThroughBroker || areRaftNodes(memberAddition.members))
    return renderMemberAddition(memberName, memberAddition, format);
  process.stderr.write(textLines(quorumWarning(memberName, memberAddition.members)));
  const variables = {
    ETCD_NAME: memberName,
    ETCD_INITIAL_CLUSTER: initialClusterValue(memberName, memberAddition),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: memberAddition.member.peerUrls.join(),
    ETCD_INITIAL_CLUSTER_STATE: "existing",
  };
  return Buffer.concat([
    renderMembershipChange(memberAddition.member.id, "added to", memberAddition, format),
    textLines([
      "",
      ...Object.entries(variables).map(([variable, value]) => `${variable}=${goQuoted(value)}`),
    ]),
  ]);
}

export function renderEtcdctlAlarms(
  alarms: readonly Alarm[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  if (format === "fields")
    return Buffer.concat([
      fieldLines(headerFields(header)),
      textLines(
        alarms.flatMap(({ memberId, type }) => [`"MemberID" : ${memberId}`, `"AlarmType" : ${type}`, ""]),
      ),
    ]);
  if (format !== "json") return renderAlarms(alarms, format);
  const alarmsJson = alarms.map(({ memberId, type }) =>
    withoutZeros({ memberID: memberId, alarm: etcdserverpb.AlarmType[type] }),
  );
  return jsonLine(
    withoutZeros({ header: header.clusterId === 0n ? undefined : headerJson(header), alarms: alarmsJson }),
  );
}
