import { etcdserverpb, wireId, type NodeMember } from "@quorate/wire";
import type { MemberId } from "../../routing/leader-view";

export interface MemberView {
  /** The member that the gateway represents. */
  readonly homeMember: MemberId | undefined;
  /** Client URLs of the home member if it has none itself. */
  readonly advertiseClientUrls: readonly string[];
}

/** Returns the members ordered by id, as etcd does. */
export function memberMessages(
  members: readonly NodeMember[],
  view: MemberView,
): etcdserverpb.Member.$Properties[] {
  return [...members].sort((a, b) => (a.id < b.id ? -1 : 1)).map((member) => memberMessage(member, view));
}

function memberMessage(
  { id, name, peerUrls, clientUrls, learner }: NodeMember,
  { homeMember, advertiseClientUrls }: MemberView,
): etcdserverpb.Member.$Properties {
  return {
    ID: wireId(id),
    name,
    peerURLs: [...peerUrls],
    clientURLs: id === homeMember && clientUrls.length === 0 ? [...advertiseClientUrls] : [...clientUrls],
    isLearner: learner,
  };
}
