import { printable } from "@quorate/base";
import type { Alarm, Member, ResponseHeader } from "@quorate/client";
import type { SnapshotStatus } from "@quorate/etcd-data";
import { etcdserverpb } from "@quorate/protocol";
import { renderAlarms } from "../admin/members/alarm-command";
import { MEMBER_HEAD, memberRow, renderMembers } from "../admin/members/member-output";
import { headerJson } from "../output/kv-json";
import { fieldLines, jsonLine, textLines, withoutZeros, type OutputFormat } from "../output/output-format";

/** Writes rows with commas, or as etcdctl's table. Scripts split its lines at "|", so it has no other frame. */
export function renderRows(
  head: readonly string[],
  rows: readonly (readonly (string | number | boolean)[])[],
  format: "simple" | "table",
): Uint8Array {
  const texts = rows.map((row) => row.map((cell) => printable(String(cell))));
  if (format === "simple") return textLines(texts.map((row) => row.join(", ")));
  const widths = head.map((title, at) =>
    texts.reduce((most, row) => Math.max(most, row[at]!.length), title.length),
  );
  const rule = `+${widths.map((width) => "-".repeat(width + 2)).join("+")}+`;
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell, at) => cell.padStart(widths[at]!)).join(" | ")} |`;
  const centred = head.map((title, at) => title.padEnd(Math.ceil((widths[at]! + title.length) / 2)));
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

export function renderEtcdctlMembers(
  members: readonly Member[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  if (format === "json" || format === "fields") return renderMembers(members, format, header);
  return renderRows(
    MEMBER_HEAD,
    members.map((member) => memberRow(member, ",")),
    format,
  );
}

export function renderEtcdctlAlarms(
  alarms: readonly Alarm[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  if (format !== "json") return renderAlarms(alarms, format);
  const shown = alarms.map(({ memberId, type }) =>
    withoutZeros({ memberID: memberId, alarm: etcdserverpb.AlarmType[type] }),
  );
  return jsonLine(
    withoutZeros({ header: header.clusterId === 0n ? undefined : headerJson(header), alarms: shown }),
  );
}
