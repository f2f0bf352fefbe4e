import { hasVote, type MemberRole } from "@quorate/quorum";

/** A member's role as reports show it: a voter appears as leader or follower. */
export type ShownRole = "leader" | "follower" | Exclude<MemberRole, "voter">;

export function shownRole(role: MemberRole, isLeader: boolean): ShownRole {
  if (role !== "voter") return role;
  return isLeader ? "leader" : "follower";
}

/** Whether a member with this displayed role is a voter. */
export function isShownAsVoter({ role }: { readonly role: ShownRole }): boolean {
  return role === "leader" || role === "follower" || hasVote({ role });
}
