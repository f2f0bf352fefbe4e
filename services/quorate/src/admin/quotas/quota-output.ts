import type { Quota } from "@quorate/client";
import { QUOTA_LIMIT_NAMES, QUOTA_LIMITS, quotaAmountText, percentText } from "@quorate/inspection";
import {
  fieldLines,
  jsonLine,
  table,
  textLines,
  type Field,
  type OutputFormat,
} from "../../output/output-format";
import { quotaOwnerOf } from "../inspect/quota-gauges";

export function renderQuotas(quotas: readonly Quota[], format: OutputFormat): Uint8Array {
  switch (format) {
    case "json":
      return jsonLine({
        quotas: quotas.map((quota) => ({
          [quotaOwnerOf(quota).kind]: quotaOwnerOf(quota).name,
          limits: { ...quota.limits },
          use: { ...quota.use },
          isCounting: quota.isCounting,
        })),
      });
    case "fields":
      return fieldLines(quotas.flatMap(quotaFields));
    case "table":
      return table(
        ["QUOTA", "ON", "USED", "LIMIT", "SHARE"],
        quotas.flatMap((quota) =>
          limitRows(quota).map(({ resource, used, limit, share }) => [
            quotaTitle(quota),
            resource,
            used,
            limit,
            share,
          ]),
        ),
      );
    case "simple":
      return textLines(quotas.map(quotaLine));
  }
}

function quotaLine(quota: Quota): string {
  const limitTexts = limitRows(quota).map(({ resource, used, limit, share }) =>
    used === "" ? `${resource} ${limit}` : `${resource} ${used} of ${limit} (${share})`,
  );
  return `${quotaTitle(quota)}: ${limitTexts.join(", ")}`;
}

function quotaTitle(quota: Quota): string {
  const { kind, name } = quotaOwnerOf(quota);
  return `${kind} ${name}${quota.isCounting ? " (still counting)" : ""}`;
}

/**
 * Returns a table row for each limit of a quota. For rate limits and watcher limits the usage column is
 * empty, because members don't track that usage.
 */
function limitRows({ limits, use }: Quota): Record<"resource" | "used" | "limit" | "share", string>[] {
  return QUOTA_LIMIT_NAMES.flatMap((resource) => {
    const field = QUOTA_LIMITS[resource];
    const limit = limits[field];
    const used = (use as Quota["limits"])[field];
    if (limit === undefined) return [];
    return {
      resource,
      limit: quotaAmountText(resource, limit),
      used: used === undefined ? "" : quotaAmountText(resource, used),
      share: used === undefined ? "" : percentText(used, limit),
    };
  });
}

function quotaFields({ prefix, user, limits, use }: Quota): Field[] {
  const prefixedFields = (namePrefix: string, amounts: object): Field[] =>
    Object.entries(amounts).map(([name, amount]) => [
      `${namePrefix}${name[0]!.toUpperCase()}${name.slice(1)}`,
      amount as number,
    ]);
  return [
    prefix === undefined ? ["User", user ?? ""] : ["Prefix", prefix],
    ...prefixedFields("Limit", limits),
    ...prefixedFields("Used", use),
  ];
}
