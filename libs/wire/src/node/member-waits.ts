/** The stages in which a request can wait in a member. */
export const MEMBER_WAIT_STAGES = ["disk", "majority", "apply", "read"] as const;
export type MemberWaitStage = (typeof MEMBER_WAIT_STAGES)[number];

/** How many milliseconds a request has waited in each stage. */
export type MemberWaits = { [step in MemberWaitStage]?: number };

type Headers = Readonly<Record<string, string>>;

/**
 * The header that a member adds to a slow response. The value lists the milliseconds that the request waited
 * in each of `MEMBER_WAIT_STAGES`, such as `120,3,1,0`.
 */
const WAIT_TIMES_HEADER = "Quorate-Waits";

export function waitHeaders(waitMsByStage: MemberWaits): Headers {
  return {
    [WAIT_TIMES_HEADER]: MEMBER_WAIT_STAGES.map((step) => Math.round(waitMsByStage[step] ?? 0)).join(),
  };
}

export function readMemberWaits(headers: Headers | undefined): MemberWaits {
  const waitTimesMs = headers?.[WAIT_TIMES_HEADER]?.split(",").map(Number) ?? [];
  const stageWaitPairs = MEMBER_WAIT_STAGES.map((step, index) => [step, waitTimesMs[index] ?? 0] as const);
  return Object.fromEntries(stageWaitPairs.filter(([, ms]) => ms > 0));
}
