import { checkAddresses } from "./addresses";
import { planOfMember } from "./check-plan";
import type { MemberOptions } from "../options/member-options";

/** The member can't listen on an address of its options, usually because another process does. */
export class OwnAddressError extends Error {
  override readonly name = "OwnAddressError";
  readonly code = "listen";
}

/**
 * Checks that the member can listen on all its addresses, before it starts anything. Otherwise its broker could be missing, and the member
 * would join the foreign one that answers at the address.
 *
 * @throws {OwnAddressError} The message names each address that can't be used, with its flag.
 */
export async function checkOwnAddresses(options: MemberOptions): Promise<void> {
  const findings = await checkAddresses(planOfMember(options).listens, undefined);
  const problems = findings.filter(({ state }) => state === "error");
  if (problems.length === 0) return;
  throw new OwnAddressError(
    problems.map(({ subject, text, remedy }) => `${subject}: ${text}. ${remedy}`).join(" "),
  );
}
