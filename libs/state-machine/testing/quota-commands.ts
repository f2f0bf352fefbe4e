import { EMPTY_BYTES, utf8 } from "@quorate/base";
import type { Quota, QuotaLimits, QuotaPage, QuotaQuery } from "../src/quotas/quota";
import type { StateMachine } from "../src/state-machine";
import type { Command, ReadCommand } from "../src/types";

/** A prefix, or a user. */
type Subject = string | { readonly user: string };

function subjectOf(subject: Subject): { readonly prefix: Uint8Array; readonly user: string } {
  return typeof subject === "string"
    ? { prefix: utf8(subject), user: "" }
    : { prefix: EMPTY_BYTES, ...subject };
}

export function setQuota(subject: Subject, limits: QuotaLimits): Command {
  return { kind: "quota", request: { action: "set", ...subjectOf(subject), limits } };
}

export function removeQuota(subject: Subject): Command {
  return { kind: "quota", request: { action: "remove", ...subjectOf(subject) } };
}

export function quotaPageOf(
  machine: StateMachine,
  query: Partial<QuotaQuery> = {},
  by: Pick<ReadCommand, "caller"> = {},
): QuotaPage {
  const request = { ...subjectOf(""), from: EMPTY_BYTES, limit: 0, isLiveOnly: false, ...query };
  const outcome = machine.read({ kind: "quotas", request, ...by });
  if (!outcome.ok || outcome.kind !== "quotas") throw new Error("the quotas can't be read");
  return outcome.response;
}

/** All pages. */
export function listedQuotas(...[machine, query, by]: Parameters<typeof quotaPageOf>): Quota[] {
  const quotas: Quota[] = [];
  let from = EMPTY_BYTES;
  do {
    const page = quotaPageOf(machine, { ...query, from }, by);
    quotas.push(...page.quotas);
    from = page.next;
  } while (from.length > 0);
  return quotas;
}
