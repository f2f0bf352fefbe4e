import type { QuotaLimits, QuotaOwner } from "@quorate/client";
import { QUOTA_LIMIT_NAMES, QUOTA_LIMITS, type QuotaLimitName } from "@quorate/inspection";
import { parseByteSize } from "@quorate/options";
import { usageError } from "../../terminal/command-error";

export type LimitFlags = { readonly [field in keyof QuotaLimits]?: string };

interface LimitFlag {
  readonly appliesTo: readonly ("prefix" | "user")[];
  readonly value: "size" | "count";
  readonly example: string;
  readonly help: string;
}

export const LIMIT_FLAGS: Readonly<Record<QuotaLimitName, LimitFlag>> = {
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

const LIMIT_MAX = 2 ** 50;

/**
 * Determines a quota's owner and the login. `--user` serves both purposes, and may be given twice. If no key
 * prefix is given, the last `--user` value without a password is the owner.
 *
 * @param users All values of `--user`.
 * @throws {CommandError} The prefix is empty.
 */
export function ownerAndLogin(
  prefix: Uint8Array | undefined,
  users: readonly string[],
): { readonly owner: QuotaOwner | undefined; readonly login: string | undefined } {
  if (prefix?.length === 0)
    throw usageError("The prefix is empty. --quota-backend-bytes of the members limits the whole store.");
  if (prefix !== undefined) {
    if (users.length > 1)
      throw usageError("A quota belongs to a prefix or to a user. Give only one of them.");
    return { owner: { prefix }, login: users[0] };
  }
  const ownerIndex = users.findLastIndex((user) => !user.includes(":"));
  if (users[ownerIndex] === "") throw usageError("--user has no name.");
  return {
    owner: ownerIndex < 0 ? undefined : { user: users[ownerIndex]! },
    login: users.findLast((_, index) => index !== ownerIndex),
  };
}

/**
 * Parses the limit flags of `quorate quota set`.
 *
 * @throws {CommandError} No limit is given, or one is invalid or doesn't apply to this kind of owner.
 */
export function parseLimits(owner: QuotaOwner, flags: LimitFlags): QuotaLimits {
  const kind = "user" in owner ? "user" : "prefix";
  const applicableLimits = QUOTA_LIMIT_NAMES.filter((name) => LIMIT_FLAGS[name].appliesTo.includes(kind));
  const hint = `A ${kind} has ${applicableLimits.map((name) => `--${name}`).join(", ")}.`;
  const givenLimits = QUOTA_LIMIT_NAMES.filter((name) => flags[QUOTA_LIMITS[name]] !== undefined);
  if (givenLimits.length === 0) throw usageError(`A quota needs a limit. ${hint}`);
  const inapplicableLimit = givenLimits.find((name) => !applicableLimits.includes(name));
  if (inapplicableLimit !== undefined)
    throw usageError(`--${inapplicableLimit} is no limit of a ${kind}. ${hint}`);
  return Object.fromEntries(
    givenLimits.map((name) => [QUOTA_LIMITS[name], parseLimit(name, flags[QUOTA_LIMITS[name]]!)]),
  );
}

function parseLimit(name: QuotaLimitName, text: string): number {
  const { value, example } = LIMIT_FLAGS[name];
  const amount = (name.endsWith("rate") ? text.replace(/\/s$/, "") : text).replace(/^-/, "");
  // Without a unit, accept only whole numbers: "1.5" is most likely a size whose unit was forgotten.
  const wholeAmount = /^\d+$/.test(amount) ? Number(amount) : NaN;
  const hasSizeUnit = value === "size" && !/\d$/.test(amount);
  const limit = hasSizeUnit ? parseByteSize(amount) : wholeAmount;
  if (Number.isNaN(limit))
    throw usageError(
      value === "size"
        ? `--${name} "${text}" is no size, such as ${example}. The units are KiB, MiB, GiB, TiB, KB, MB, GB and TB.`
        : `--${name} "${text}" is no whole number, such as ${example}.`,
    );
  if (limit < 1 || text.startsWith("-"))
    throw usageError(`--${name} must be at least 1, not ${text}. For no limit, leave the flag out.`);
  if (limit > LIMIT_MAX)
    throw usageError(`--${name} must be at most 2^50, not ${text}. For no limit, leave the flag out.`);
  return limit;
}
