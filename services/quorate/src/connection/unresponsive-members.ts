import { QuorateError, type CallOptions, type MemberStatus, type QuorateClient } from "@quorate/client";

/**
 * Returns the names of the members that don't respond to the gateway. A standalone gateway keeps serving
 * while its home member (the member whose status it reports) is down, but its Status call fails. So a failed
 * Status call alone doesn't show that the cluster is unreachable.
 *
 * @returns "all" if no member responds. `undefined` if all members respond, or if the cluster overview is
 *   unavailable.
 */
export async function findUnresponsiveMembers(
  client: Pick<QuorateClient, "inspection">,
  options: CallOptions = {},
): Promise<string[] | "all" | undefined> {
  const overview = await client.inspection.overview(options).catch(() => undefined);
  if (overview === undefined) return undefined;
  const unresponsiveNames = overview.members
    .filter(({ state }) => state === undefined)
    .map(({ name }) => name);
  if (unresponsiveNames.length === overview.members.length) return "all";
  return unresponsiveNames.length === 0 ? undefined : unresponsiveNames;
}

/**
 * Returns the status of the gateway's home member (the member whose status the gateway reports). Returns
 * `undefined` if that member is unresponsive while other members respond.
 */
export async function fetchHomeMemberStatus(
  client: Pick<QuorateClient, "status" | "inspection">,
): Promise<MemberStatus | undefined> {
  try {
    return await client.status();
  } catch (error) {
    if (isUnresponsive(error) && Array.isArray(await findUnresponsiveMembers(client))) return undefined;
    throw error;
  }
}

/** Returns true if a call has failed because the cluster didn't respond, or couldn't serve it for now. */
export function isUnresponsive(error: unknown): boolean {
  return error instanceof QuorateError && ["DEADLINE_EXCEEDED", "UNAVAILABLE"].includes(error.code);
}
