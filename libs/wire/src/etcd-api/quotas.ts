import { EMPTY_BYTES } from "@quorate/base";
import { DecodeError, decodeMessage, quorate, saturatingNumber } from "@quorate/protocol";
import {
  QUOTA_LIMIT_NAMES,
  type QuotaCommand,
  type QuotaDefinition,
  type QuotaLimitName,
  type QuotaQuery,
} from "@quorate/state-machine";

export function encodeQuotaCommand(command: QuotaCommand): Uint8Array {
  const { QuotaCommand: WireQuotaCommand } = quorate.internal.v1;
  if (command.action === "count") return WireQuotaCommand.encode({ count: true }).finish();
  const message = command.action === "set" ? { set: command } : { remove: command };
  return WireQuotaCommand.encode(message).finish();
}

/** @throws {DecodeError} */
export function decodeQuotaCommand(bytes: Uint8Array): QuotaCommand {
  const { set, remove, count } = decodeMessage("QuotaCommand", quorate.internal.v1.QuotaCommand, bytes);
  if (set) return { action: "set", ...quotaDefinitionFromWire(set) };
  if (remove) return { action: "remove", ...quotaDefinitionFromWire(remove) };
  if (count === true) return { action: "count" };
  throw new DecodeError("QuotaCommand", "its kind is not known", { unknownKind: true });
}

/**
 * Converts a Quota message, or a request that changes a quota. The returned prefix is a view into the
 * message's bytes.
 */
export function quotaDefinitionFromWire(
  message: quorate.api.v1.QuotaSetRequest.$Properties,
): QuotaDefinition {
  const limits: { [name in QuotaLimitName]?: number } = {};
  for (const name of QUOTA_LIMIT_NAMES) {
    const limit = message.limits?.[name];
    if (limit != null) limits[name] = saturatingNumber(limit);
  }
  return { prefix: bytesOrEmpty(message.prefix), user: message.user ?? "", limits };
}

/**
 * @param liveOnly If true, only the quotas that limit a request rate or the number of watchers are requested.
 */
export function encodeQuotaQuery(
  listRequest: quorate.api.v1.QuotaListRequest.$Properties,
  liveOnly = false,
): Uint8Array {
  return quorate.internal.v1.QuotaQuery.encode({ list: listRequest, liveOnly }).finish();
}

/** @throws {DecodeError} */
export function decodeQuotaQuery(bytes: Uint8Array): QuotaQuery {
  const { list, liveOnly } = decodeMessage("QuotaQuery", quorate.internal.v1.QuotaQuery, bytes);
  return {
    prefix: bytesOrEmpty(list?.prefix),
    user: list?.user ?? "",
    from: bytesOrEmpty(list?.from),
    limit: saturatingNumber(list?.limit ?? 0),
    isLiveOnly: liveOnly,
  };
}

/**
 * Returns the value of a protobuf `bytes` field, or `EMPTY_BYTES` if the field is absent. For an absent
 * field, protobufjs gives a plain empty array instead of a `Uint8Array`.
 */
function bytesOrEmpty(field: Uint8Array | null | undefined): Uint8Array {
  return field == null || field.length === 0 ? EMPTY_BYTES : field;
}
