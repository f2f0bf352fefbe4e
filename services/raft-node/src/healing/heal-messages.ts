import { parseHexId, textOf, utf8 } from "@quorate/base";
import type { Verdict, RequestedRole } from "@quorate/lifecycle";
import type { ClusterIdentity, LogEnd } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { jsonWithIds } from "@quorate/storage";
import type { Introduction } from "../sites/placements";

/*
 * Requests about healing are JSON on `Subjects.founding` of the receiver. Only raft-nodes may publish there, so whoever can't be a
 * peer can't ask. Builds without healing don't answer.
 */

/** A process without usable data that asks to become a member. */
export interface Applicant {
  /** New, and stored before the first request. So a request may be repeated, also after a crash. */
  readonly id: MemberId;
  /** The member of this name is its former self. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /** Other builds read the requested role under this name. */
  readonly wish: RequestedRole;
  /** Set for the pod of a StatefulSet. It takes the place of no member with another name, because that pod will come back. */
  readonly onlyAdds?: boolean | undefined;
  /** The highest cluster version that it can apply. */
  readonly clusterVersionMax: number;
  /** The cluster to which it belongs, if it knows that. */
  readonly clusterId?: bigint | undefined;
  /** The id in the data that it still has. A member that a person has removed must not come back by itself. */
  readonly formerId?: MemberId | undefined;
  /** The last entry that those data know to be committed. */
  readonly committed?: LogEnd | undefined;
}

/** A request to the leader. */
export type HealRequest =
  /** `isTrial`: nothing changes, and "granted" says that the applicant would be admitted now. */
  | { readonly kind: "admit"; readonly applicant: Applicant; readonly isTrial: boolean }
  /** The verdict is "expired" if this id was removed. */
  | { readonly kind: "check"; readonly id: MemberId; readonly clusterId: bigint }
  /** The member leaves for good, and the cluster gets smaller. `ifSilent`: only once nobody hears it. */
  | { readonly kind: "leave"; readonly id: MemberId; readonly ifSilent?: boolean };

/** Two clusters of one name can share a member id, and so its subject. */
export interface OfCluster {
  /** The identity of the sender's cluster, if it knows that. */
  readonly history?: ClusterIdentity | undefined;
}

/** The receiver asks the members in `about` for a sign of life, and answers with a report. */
export interface Survey extends OfCluster {
  readonly kind: "survey";
  readonly about: readonly MemberId[];
}

export interface SurveyReport extends OfCluster {
  readonly kind: "report";
  readonly incarnation: number;
  readonly applied: number;
  readonly isServing: boolean;
  /** Its disk hangs, or it is held. */
  readonly isStuck: boolean;
  /** The peer URLs that the sender advertises. */
  readonly peerUrls?: readonly string[] | undefined;
  readonly leaderPriority: number;
  /** The members of the survey that have answered the sender. */
  readonly answering: readonly MemberId[];
  /** Whether each member has run, by its id in hexadecimal. */
  readonly hasRun: Readonly<Record<string, boolean>>;
  /** The initial members in the sender's agreement. They may have voted before the log says that they have run. */
  readonly founders?: readonly bigint[] | undefined;
}

export type HealMessage = HealRequest | Verdict | Survey | SurveyReport | (Introduction & OfCluster);

const ID_FIELDS = ["id", "clusterId", "formerId"];
const ID_LISTS = ["about", "answering", "founders"];
const REQUESTED_ROLES: readonly RequestedRole[] = ["return", "voter", "spare", "standby"];

export function encodeHealMessage(message: HealMessage): Uint8Array {
  return utf8(jsonWithIds(message.kind === "refused" ? { kind: message.kind, why: message.why } : message));
}

/** @returns `undefined` if it is malformed, or a question of an initial member. */
export function decodeHealMessage(payload: Uint8Array): HealMessage | undefined {
  try {
    const message = JSON.parse(textOf(payload), (field, value: unknown) => {
      if (ID_FIELDS.includes(field)) return parseHexId(value as string);
      return ID_LISTS.includes(field) ? (value as string[]).map((id) => parseHexId(id)) : value;
    }) as HealMessage;
    return isComplete(message) ? message : undefined;
  } catch {
    return undefined;
  }
}

function isComplete(message: HealMessage): boolean {
  switch (message.kind) {
    case "admit": {
      const { id, name, peerUrls, clientUrls, wish, clusterVersionMax } = message.applicant;
      const hasTexts = [[name], peerUrls, clientUrls].every((list) =>
        list.every((text) => typeof text === "string"),
      );
      return id > 0n && name !== "" && hasTexts && REQUESTED_ROLES.includes(wish) && clusterVersionMax > 0;
    }
    case "check":
    case "leave":
      return message.id > 0n;
    case "granted":
      return message.clusterId >= 0n;
    case "wait":
    case "expired":
    case "refused":
      return typeof message.why === "string";
    case "survey":
      return Array.isArray(message.about) && message.history !== null;
    case "report":
      return (
        Array.isArray(message.answering) &&
        Object.values(message.hasRun).every((hasRun) => typeof hasRun === "boolean") &&
        message.applied >= 0 &&
        message.incarnation >= 0 &&
        message.history !== null
      );
    case "introduction":
      return (
        message.id > 0n &&
        message.leaderPriority >= 0 &&
        [message.site ?? "", ...Object.values(message.sites)].every((site) => typeof site === "string") &&
        message.chosen !== null &&
        message.history !== null
      );
    default:
      return false;
  }
}
