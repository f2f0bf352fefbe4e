import { hexId } from "@quorate/base";
import type { EventRecord } from "@quorate/inspection";
import { hasVote, roleIn } from "@quorate/quorum";
import type { MemberId } from "@quorate/raft";
import type { Membership } from "@quorate/state-machine";

/** Returns a member's name, or a label with its id, because a member has no name until it has started. */
export function memberNameOrId({ members }: Membership, id: MemberId): string {
  return members.find((member) => member.id === id)?.name || `member ${hexId(id)}`;
}

/**
 * Returns the timeline events (entries in the cluster's event history) for the differences between two
 * memberships. Member ids are never reused, so an event's id is built from the member id.
 *
 * @param term The term of the last applied entry. It distinguishes repeated role changes: a member gains or
 *   loses its vote with each site switch, and each switch has its own term.
 */
export function membershipEvents(
  before: Membership,
  after: Membership,
  now: number,
  term: number,
): EventRecord[] {
  if (!after.isBootstrapped) return [];
  if (!before.isBootstrapped) {
    const names = after.members.map(({ id }) => memberNameOrId(after, id)).sort();
    return [
      {
        id: "founded",
        time: now,
        kind: "member-added",
        text: `the cluster has begun with ${names.join(", ")}`,
      },
    ];
  }
  const events: EventRecord[] = [];
  const addEvent = (action: "added" | "promoted" | "removed", id: MemberId, text: string): void => {
    const termSuffix = action === "promoted" ? `/${term}` : "";
    events.push({
      id: `${action}/${hexId(id)}${termSuffix}`,
      time: now,
      kind: `member-${action}`,
      text,
      memberId: hexId(id),
    });
  };
  const hasMember = ({ members }: Membership, id: MemberId): boolean =>
    members.some((member) => member.id === id);
  for (const { id } of before.members)
    if (!hasMember(after, id)) addEvent("removed", id, `${nameWithId(before, id)} was removed`);
  for (const { id, peerUrls } of after.members) {
    const role = roleIn(after.configuration, id);
    const urlSuffix = peerUrls.length > 0 ? ` at ${peerUrls[0]}` : "";
    if (!hasMember(before, id))
      addEvent("added", id, `${nameWithId(after, id)}${urlSuffix} was added as a ${role}`);
    else if (role !== roleIn(before.configuration, id))
      addEvent(
        "promoted",
        id,
        `${nameWithId(after, id)} ${hasVote({ role }) ? `was promoted to a ${role}` : "has become a standby"}`,
      );
  }
  return events;
}

/** Returns a member's name with its id, because a member and its replacement have the same name. */
function nameWithId({ members }: Membership, id: MemberId): string {
  return `${members.find((member) => member.id === id)?.name || "a member"} (${hexId(id)})`;
}
