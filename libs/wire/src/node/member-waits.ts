/** The stages in which a request can wait in a member. */
export const MEMBER_STEPS = ["disk", "majority", "apply", "read"] as const;
export type MemberStep = (typeof MEMBER_STEPS)[number];

/** How many milliseconds a request has waited in each stage. */
export type MemberWaits = { [step in MemberStep]?: number };

type Headers = Readonly<Record<string, string>>;

/** The header of a member's slow responses. It has the milliseconds of each stage, such as `120,3,1,0`. */
const WAITS_HEADER = "Quorate-Waits";

export function waitHeaders(waits: MemberWaits): Headers {
  return { [WAITS_HEADER]: MEMBER_STEPS.map((step) => Math.round(waits[step] ?? 0)).join() };
}

export function readMemberWaits(headers: Headers | undefined): MemberWaits {
  const numbers = headers?.[WAITS_HEADER]?.split(",").map(Number) ?? [];
  const waits = MEMBER_STEPS.map((step, index) => [step, numbers[index] ?? 0] as const);
  return Object.fromEntries(waits.filter(([, ms]) => ms > 0));
}
