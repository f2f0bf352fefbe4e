import type { QuotaLimits, QuotaOwner } from "@quorate/client";
import { QUOTA_LIMIT_NAMES, QUOTA_LIMITS, type QuotaLimitName } from "@quorate/inspection";
import { parseByteSize } from "@quorate/options";
import { usageError } from "../../terminal/command-error";

/** The values of the flags that set a quota's limits, such as `--bytes`, as the user typed them. */
export type LimitFlags = { readonly [field in keyof QuotaLimits]?: string };

/** Describes a flag of `quorate quota set` that sets one limit. */
interface LimitFlagDefinition {
  readonly appliesTo: readonly ("prefix" | "user")[];
  /** Whether the flag takes a size in bytes or a plain number. */
  readonly value: "size" | "count";
  readonly example: string;
  readonly help: string;
}

export const LIMIT_FLAGS: Readonly<Record<QuotaLimitName, LimitFlagDefinition>> = {
  bytes: { appliesTo: ["prefix"], value: "size", example: "10MiB", help: "size of keys and current values" },
  keys: { appliesTo: ["prefix"], value: "count", example: "1000", help: "number of keys" },
  "history-bytes": {
    appliesTo: ["prefix"],
    value: "size",
    example: "100MiB",
    help: "size of old versions (default: four times --bytes)",
  },
  "write-rate": {
    appliesTo: ["prefix", "user"],
    value: "size",
    example: "1MiB/s",
    help: "bytes written per second",
  },
  "request-rate": { appliesTo: ["user"], value: "count", example: "500/s", help: "requests per second" },
  leases: { appliesTo: ["user"], value: "count", example: "100", help: "number of leases" },
  watchers: { appliesTo: ["user"], value: "count", example: "100", help: "number of open watchers" },
};

const QUOTA_LIMIT_VALUE_MAX = 2 ** 50;

/**
 * Determines whose quota the command is about (the owner), and which user logs in to the cluster. `--user`
 * can name either of them, and so may be given twice. If no key prefix is given, the last `--user` value
 * without a password is the owner.
 *
 * @param userFlagValues All values of `--user`.
 * @throws {CommandError} The prefix is empty.
 */
export function ownerAndLogin(
  prefix: Uint8Array | undefined,
  userFlagValues: readonly string[],
): { readonly owner: QuotaOwner | undefined; readonly login: string | undefined } {
  if (prefix?.length === 0)
    throw usageError("The prefix is empty. --quota-backend-bytes of the members limits the whole store.");
  if (prefix !== undefined) {
    if (userFlagValues.length > 1)
      throw usageError("A quota belongs to a prefix or to a user. Give only one of them.");
    return { owner: { prefix }, login: userFlagValues[0] };
  }
  const ownerIndex = userFlagValues.findLastIndex((user) => !user.includes(":"));
  if (userFlagValues[ownerIndex] === "") throw usageError("--user has no name.");
  return {
    owner: ownerIndex < 0 ? undefined : { user: userFlagValues[ownerIndex]! },
    login: userFlagValues.findLast((_, index) => index !== ownerIndex),
  };
}

/**
 * Parses the limit flags of `quorate quota set`.
 *
 * @throws {CommandError} No limit is given, or one is invalid or doesn't apply to this kind of owner.
 */
export function parseLimits(owner: QuotaOwner, flags: LimitFlags): QuotaLimits {
  const ownerKind = "user" in owner ? "user" : "prefix";
  const applicableLimits = QUOTA_LIMIT_NAMES.filter((name) =>
    LIMIT_FLAGS[name].appliesTo.includes(ownerKind),
  );
  const applicableFlagsHint = `A ${ownerKind} has ${applicableLimits.map((name) => `--${name}`).join(", ")}.`;
  const givenLimits = QUOTA_LIMIT_NAMES.filter((name) => flags[QUOTA_LIMITS[name]] !== undefined);
  if (givenLimits.length === 0) throw usageError(`A quota needs a limit. ${applicableFlagsHint}`);
  const inapplicableLimit = givenLimits.find((name) => !applicableLimits.includes(name));
  if (inapplicableLimit !== undefined)
    throw usageError(`--${inapplicableLimit} is no limit of a ${ownerKind}. ${applicableFlagsHint}`);
  return Object.fromEntries(
    givenLimits.map((name) => [QUOTA_LIMITS[name], parseLimit(name, flags[QUOTA_LIMITS[name]]!)]),
  );
}

function parseLimit(limitName: QuotaLimitName, text: string): number {
  const { value, example } = LIMIT_FLAGS[limitName];
  const amountText = (limitName.endsWith("rate") ? text.replace(/\/s$/, "") : text).replace(/^-/, "");
  // Without a unit, accept only whole numbers: "1.5" is most likely a size whose unit was forgotten.
  const wholeAmount = /^\d+$/.test(amountText) ? Number(amountText) : NaN;
  const hasSizeUnit = value === "size" && !/\d$/.test(amountText);
  const limit = hasSizeUnit ? parseByteSize(amountText) : wholeAmount;
  if (Number.isNaN(limit))
    throw usageError(
      value === "size"
        ? `--${limitName} "${text}" is no size, such as ${example}. The units are KiB, MiB, GiB, TiB, KB, MB, GB and TB.`
        : `--${limitName} "${text}" is no whole number, such as ${example}.`,
    );
  if (limit < 1 || text.startsWith("-"))
    throw usageError(`--${limitName} must be at least 1, not ${text}. For no limit, leave the flag out.`);
  if (limit > QUOTA_LIMIT_VALUE_MAX)
    throw usageError(`--${limitName} must be at most 2^50, not ${text}. For no limit, leave the flag out.`);
  return limit;
}
