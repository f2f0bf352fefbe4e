import { EMPTY_BYTES, utf8 } from "@quorate/base";
import type { Quota, QuotaLimits, QuotaPage, QuotaQuery } from "../src/quotas/quota";
import type { StateMachine } from "../src/state-machine";
import type { Command, ReadCommand } from "../src/types";

/** A prefix, or a user. */
type Subject = string | { readonly user: string };

function toQuotaSubject(subject: Subject): { readonly prefix: Uint8Array; readonly user: string } {
  return typeof subject === "string"
    ? { prefix: utf8(subject), user: "" }
    : { prefix: EMPTY_BYTES, ...subject };
}

export function setQuota(subject: Subject, limits: QuotaLimits): Command {
  return { kind: "quota", request: { action: "set", ...toQuotaSubject(subject), limits } };
}

export function removeQuota(subject: Subject): Command {
  return { kind: "quota", request: { action: "remove", ...toQuotaSubject(subject) } };
}

export function readQuotaPage(
  machine: StateMachine,
  query: Partial<QuotaQuery> = {},
  requester: Pick<ReadCommand, "caller"> = {},
): QuotaPage {
  const request = { ...toQuotaSubject(""), from: EMPTY_BYTES, limit: 0, isLiveOnly: false, ...query };
  const outcome = machine.read({ kind: "quotas", request, ...requester });
  if (!outcome.ok || outcome.kind !== "quotas") throw new Error("the quotas can't be read");
  return outcome.response;
}

/** Reads the quotas of all pages. */
export function listedQuotas(...[machine, query, requester]: Parameters<typeof readQuotaPage>): Quota[] {
  const quotas: Quota[] = [];
  let from = EMPTY_BYTES;
  do {
    const page = readQuotaPage(machine, { ...query, from }, requester);
    quotas.push(...page.quotas);
    from = page.next;
  } while (from.length > 0);
  return quotas;
}
