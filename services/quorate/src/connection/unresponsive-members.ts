import { QuorateError, type CallOptions, type MemberStatus, type QuorateClient } from "@quorate/client";

/**
 * Returns the names of the members that don't respond to the gateway. A separate gateway keeps serving while
 * its home member is down, but its Status fails. So a failed Status alone doesn't show that the cluster is
 * unreachable.
 *
 * @returns `undefined` if all members respond, or if there is no overview.
 */
export async function findUnresponsiveMembers(
  client: Pick<QuorateClient, "inspection">,
  options: CallOptions = {},
): Promise<string[] | "all" | undefined> {
  const overview = await client.inspection.overview(options).catch(() => undefined);
  if (overview === undefined) return undefined;
  const names = overview.members.filter(({ state }) => state === undefined).map(({ name }) => name);
  if (names.length === overview.members.length) return "all";
  return names.length === 0 ? undefined : names;
}

/**
 * Returns the status of the gateway's home member, or `undefined` if that member is unresponsive while others
 * respond.
 *
 * @returns `undefined` if the gateway's home member is silent, while other members answer.
 */
export async function homeStatus(
  client: Pick<QuorateClient, "status" | "inspection">,
): Promise<MemberStatus | undefined> {
  try {
    return await client.status();
  } catch (error) {
    const isUnresponsive =
      error instanceof QuorateError && ["DEADLINE_EXCEEDED", "UNAVAILABLE"].includes(error.code);
    if (isUnresponsive && Array.isArray(await findUnresponsiveMembers(client))) return undefined;
    throw error;
  }
}
