import { hasVote, type MemberRole } from "@quorate/quorum";

/** A member's role in a report, where a voter is shown by what it does now. */
export type ShownRole = "leader" | "follower" | Exclude<MemberRole, "voter">;

export function shownRole(role: MemberRole, isLeader: boolean): ShownRole {
  if (role !== "voter") return role;
  return isLeader ? "leader" : "follower";
}

/** Whether a member of a report counts for the majority. */
export function isShownAsVoter({ role }: { readonly role: ShownRole }): boolean {
  return role === "leader" || role === "follower" || hasVote({ role });
}
