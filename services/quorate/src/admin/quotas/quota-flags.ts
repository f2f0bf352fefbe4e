import type { QuotaLimits, QuotaOwner } from "@quorate/client";
import { QUOTA_LIMIT_NAMES, QUOTA_LIMITS, type QuotaLimitName } from "@quorate/inspection";
import { bytesOfSize } from "@quorate/options";
import { usageError } from "../../terminal/command-error";

export type LimitFlags = { readonly [field in keyof QuotaLimits]?: string };

interface LimitFlag {
  readonly of: readonly ("prefix" | "user")[];
  readonly value: "size" | "count";
  readonly example: string;
  readonly help: string;
}

export const LIMIT_FLAGS: Readonly<Record<QuotaLimitName, LimitFlag>> = {
  bytes: { of: ["prefix"], value: "size", example: "10MiB", help: "size of keys and current values" },
  keys: { of: ["prefix"], value: "count", example: "1000", help: "number of keys" },
  "history-bytes": {
    of: ["prefix"],
    value: "size",
    example: "100MiB",
    help: "size of old versions (default: four times --bytes)",
  },
  "write-rate": {
    of: ["prefix", "user"],
    value: "size",
    example: "1MiB/s",
    help: "bytes written per second",
  },
  "request-rate": { of: ["user"], value: "count", example: "500/s", help: "requests per second" },
  leases: { of: ["user"], value: "count", example: "100", help: "number of leases" },
  watchers: { of: ["user"], value: "count", example: "100", help: "number of open watchers" },
};

const LIMIT_MAX = 2 ** 50;

/**
 * `--user` names both the owner of a quota and who logs in. Without a prefix, the last one without a password is the owner.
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
  const at = users.findLastIndex((user) => !user.includes(":"));
  if (users[at] === "") throw usageError("--user has no name.");
  return {
    owner: at < 0 ? undefined : { user: users[at]! },
    login: users.findLast((_, each) => each !== at),
  };
}

/** @throws {CommandError} */
export function limitsOf(owner: QuotaOwner, flags: LimitFlags): QuotaLimits {
  const kind = "user" in owner ? "user" : "prefix";
  const fitting = QUOTA_LIMIT_NAMES.filter((name) => LIMIT_FLAGS[name].of.includes(kind));
  const choice = `A ${kind} has ${fitting.map((name) => `--${name}`).join(", ")}.`;
  const given = QUOTA_LIMIT_NAMES.filter((name) => flags[QUOTA_LIMITS[name]] !== undefined);
  if (given.length === 0) throw usageError(`A quota needs a limit. ${choice}`);
  const misfit = given.find((name) => !fitting.includes(name));
  if (misfit !== undefined) throw usageError(`--${misfit} is no limit of a ${kind}. ${choice}`);
  return Object.fromEntries(
    given.map((name) => [QUOTA_LIMITS[name], limitOf(name, flags[QUOTA_LIMITS[name]]!)]),
  );
}

function limitOf(name: QuotaLimitName, text: string): number {
  const { value, example } = LIMIT_FLAGS[name];
  const amount = (name.endsWith("rate") ? text.replace(/\/s$/, "") : text).replace(/^-/, "");
  // "1.5" is most likely a size whose unit was forgotten.
  const limit =
    value === "size" && !/\d$/.test(amount)
      ? bytesOfSize(amount)
      : /^\d+$/.test(amount)
        ? Number(amount)
        : NaN;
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
