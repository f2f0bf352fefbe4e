import { hexId, printable } from "@quorate/base";
import type { Alarm, Member, ResponseHeader, TransactionResult } from "@quorate/client";
import type { FileHash, SnapshotStatus } from "@quorate/etcd-data";
import { etcdserverpb } from "@quorate/protocol";
import { renderAlarms } from "../admin/members/alarm-command";
import {
  areRaftNodes,
  initialCluster,
  MEMBER_TABLE_HEADER,
  quorumWarning,
  memberRow,
  type NamedAddition,
  renderAddition,
  renderChange,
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
 * Writes rows with commas, or as etcdctl's table. Scripts split its lines at "|", so it has no other frame.
 */
export function renderRows(
  head: readonly string[],
  rows: readonly (readonly (string | number | boolean)[])[],
  format: "simple" | "table",
): Uint8Array {
  const texts = rows.map((row) => row.map((cell) => printable(String(cell))));
  if (format === "simple") return textLines(texts.map((row) => row.join(", ")));
  const widths = head.map((title, column) =>
    texts.reduce((widest, row) => Math.max(widest, row[column]!.length), title.length),
  );
  const rule = `+${widths.map((width) => "-".repeat(width + 2)).join("+")}+`;
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, column) => cell.padStart(widths[column]!)).join(" | ")} |`;
  const centred = head.map((title, column) => title.padEnd(Math.ceil((widths[column]! + title.length) / 2)));
  return textLines([rule, line(centred), rule, ...texts.map(line), rule]);
}

/** Writes a size as etcdctl does: in powers of 1000, with a decimal below 10. */
export function sizeText(bytes: number): string {
  if (bytes < 10) return `${bytes} B`;
  const power = Math.floor(Math.log10(bytes) / 3);
  const tenths = Math.round((bytes / 1000 ** power) * 10);
  // Go rounds a half to the even number.
  const amount =
    tenths < 100 ? (tenths / 10).toFixed(1) : Math.round((tenths - (tenths % 20 === 5 ? 1 : 0)) / 10);
  return `${amount} ${["B", "kB", "MB", "GB", "TB", "PB"][power]!}`;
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
  const names = {
    put: "response_put",
    range: "response_range",
    delete: "response_delete_range",
    txn: "response_txn",
  };
  return jsonLine(transactionJson(result, names));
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
      // etcdctl 3.5 misspells this name and leaves out the rest, but only with --hex. Scripts may read either
      // spelling.
      clientURLS: clientUrls.length === 0 ? null : clientUrls,
      ...withoutZeros({ clientURLs: clientUrls, isLearner }),
    })),
  });
}

/**
 * Formats the result of `member add` as etcdctl does. Start scripts run these lines in a shell, so advice
 * goes to standard error. A raft-node doesn't read etcd's variables, and gets Quorate's format.
 */
export function renderEtcdctlAddition(name: string, added: NamedAddition, format: OutputFormat): Uint8Array {
  const isThroughBroker = added.cluster !== undefined;
  if (format !== "simple" || isThroughBroker || areRaftNodes(added.members))
    return renderAddition(name, added, format);
  process.stderr.write(textLines(quorumWarning(name, added.members)));
  const variables = {
    ETCD_NAME: name,
    ETCD_INITIAL_CLUSTER: initialCluster(name, added),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: added.member.peerUrls.join(),
    ETCD_INITIAL_CLUSTER_STATE: "existing",
  };
  return Buffer.concat([
    renderChange(added.member.id, "added to", added, format),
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
  const shown = alarms.map(({ memberId, type }) =>
    withoutZeros({ memberID: memberId, alarm: etcdserverpb.AlarmType[type] }),
  );
  return jsonLine(
    withoutZeros({ header: header.clusterId === 0n ? undefined : headerJson(header), alarms: shown }),
  );
}
