import { hexId } from "@quorate/base";
import type { LeaseGrant, LeaseRenewal, LeaseTimeToLive, ResponseHeader } from "@quorate/client";
import { headerFields } from "./kv-fields";
import { base64, headerJson } from "./kv-json";
import {
  fieldLines,
  jsonLine,
  table,
  textLine,
  textLines,
  type Field,
  type OutputFormat,
} from "./output-format";

// The output of the lease commands matches etcdctl's. The `json` and `fields` formats begin with the response
// header.

export function renderGrant(
  { id, ttlSeconds }: LeaseGrant,
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  if (format === "json") return jsonLine({ ...headerJson(header), ID: id, TTL: ttlSeconds, Error: "" });
  return renderTtl(
    id,
    ttlSeconds,
    format,
    `lease ${formatLeaseId(id)} granted with TTL(${ttlSeconds}s)`,
    header,
  );
}

/** Formats a lease renewal. A lease that had already expired has a TTL of 0. */
export function renderRenewal(
  { id, ttlSeconds }: LeaseRenewal,
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  if (format === "json") return jsonLine({ ...headerJson(header), ID: id, TTL: ttlSeconds });
  const sentence = `lease ${formatLeaseId(id)} keepalived with TTL(${ttlSeconds})`;
  return renderTtl(id, ttlSeconds, format, sentence, header);
}

/**
 * Formats the result of `lease timetolive`.
 *
 * @param lease `undefined` if the lease doesn't exist.
 */
export function renderTimeToLive(
  id: bigint,
  lease: LeaseTimeToLive | undefined,
  showsAttachedKeys: boolean,
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  const remainingSeconds = lease?.remainingSeconds ?? -1;
  const grantedSeconds = lease?.grantedSeconds ?? 0;
  const keys = lease?.keys ?? [];
  switch (format) {
    case "json": {
      const base64Keys = keys.length === 0 ? null : keys.map(base64);
      return jsonLine({
        ...headerJson(header),
        id,
        ttl: remainingSeconds,
        "granted-ttl": grantedSeconds,
        keys: base64Keys,
      });
    }
    case "fields":
      return fieldLines([
        ...headerFields(header),
        ["ID", id],
        ["TTL", remainingSeconds],
        ["GrantedTTL", grantedSeconds],
        ...keys.map((key): Field => ["Key", Buffer.from(key).toString()]),
      ]);
    case "simple": {
      if (lease === undefined) return textLine(`lease ${formatLeaseId(id)} already expired`);
      const keyNames = keys.map((key) => Buffer.from(key).toString()).join(" ");
      const attachedKeysText = showsAttachedKeys ? `, attached keys([${keyNames}])` : "";
      return textLine(
        `lease ${formatLeaseId(id)} granted with TTL(${grantedSeconds}s), remaining(${remainingSeconds}s)${attachedKeysText}`,
      );
    }
    case "table":
      return table(
        ["LEASE", "GRANTED TTL", "REMAINING", "KEYS"],
        [
          [
            formatLeaseId(id),
            `${grantedSeconds}`,
            `${remainingSeconds}`,
            keys.map((key) => Buffer.from(key).toString()),
          ],
        ],
      );
  }
}

export function renderLeases(
  ids: readonly bigint[],
  format: OutputFormat,
  header: ResponseHeader,
): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({ ...headerJson(header), leases: ids.map((id) => ({ id })) });
    case "fields":
      return fieldLines([...headerFields(header), ...ids.map((id): Field => ["ID", id])]);
    case "simple":
      return textLines([`found ${ids.length} leases`, ...ids.map(formatLeaseId)]);
    case "table":
      return table(
        ["LEASE"],
        ids.map((id) => [formatLeaseId(id)]),
      );
  }
}

/** Formats a lease id as 16 hexadecimal digits, as etcdctl does. */
export function formatLeaseId(id: bigint): string {
  return hexId(id).padStart(16, "0");
}

function renderTtl(
  id: bigint,
  ttlSeconds: number,
  format: OutputFormat,
  simpleFormatText: string,
  header: ResponseHeader,
): Uint8Array {
  if (format === "simple") return textLine(simpleFormatText);
  if (format === "table") return table(["LEASE", "TTL"], [[formatLeaseId(id), `${ttlSeconds}`]]);
  return fieldLines([...headerFields(header), ["ID", id], ["TTL", ttlSeconds]]);
}
