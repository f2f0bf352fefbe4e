import { parseHexId, decodeUtf8, utf8 } from "@quorate/base";
import type { AdmissionVerdict, RequestedRole } from "@quorate/lifecycle";
import type { ClusterIdentity, LogEnd } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { jsonWithIds } from "@quorate/storage";
import type { PlacementAnnouncement } from "../sites/placements";

/**
 * Healing requests are JSON messages, sent to the receiving member's bootstrap subject
 * (`Subjects.bootstrap`). Only raft-nodes may publish there, so only a process that could be a peer can send
 * such a request. Builds without healing don't answer.
 */

/** A process without usable data that asks to become a member. */
export interface Applicant {
  /**
   * The applicant's new member id. It is stored before the first request, so a request may be repeated, also
   * after a crash.
   */
  readonly id: MemberId;
  /** The applicant's name. An existing member with this name counts as the applicant's earlier identity. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  /**
   * The role that the applicant requests, such as "voter" or "spare". The field is transmitted to other
   * builds, so it can't be renamed.
   */
  readonly wish: RequestedRole;
  /**
   * True if the applicant must never replace a member with another name. A pod of a StatefulSet sets this,
   * because the other member's pod will come back.
   */
  readonly onlyAdds?: boolean | undefined;
  /** The highest cluster version that the applicant can apply. */
  readonly clusterVersionMax: number;
  /** The id of the applicant's cluster, if the applicant knows it. */
  readonly clusterId?: bigint | undefined;
  /**
   * The member id in the applicant's old data, if any. The leader checks this id, because a member that an
   * operator has removed must not rejoin by itself.
   */
  readonly formerId?: MemberId | undefined;
  /** The last committed entry according to the applicant's old data. */
  readonly committed?: LogEnd | undefined;
}

/** A request to the leader. */
export type HealRequest =
  /**
   * Asks the leader to add the applicant to the cluster. With `isTrial` the request is a dry run: nothing
   * changes, and the response "granted" means that the applicant would be added now.
   */
  | { readonly kind: "admit"; readonly applicant: Applicant; readonly isTrial: boolean }
  /** Asks whether this id is still a member. The response is "expired" if the member was removed. */
  | { readonly kind: "check"; readonly id: MemberId; readonly clusterId: bigint }
  /**
   * Asks the leader to remove the member permanently, without a replacement. With `ifSilent`, the member is
   * removed only once it is unresponsive.
   */
  | { readonly kind: "leave"; readonly id: MemberId; readonly ifSilent?: boolean };

/**
 * Identifies the cluster of a message's sender. Two clusters with the same name can have the same member id,
 * and so receive each other's messages on that member's subject.
 */
export interface ClusterScoped {
  /**
   * The identity (id and nonce) of the sender's cluster, if the sender knows it. Despite its name, the field
   * holds no past data.
   */
  readonly history?: ClusterIdentity | undefined;
}

/**
 * A health survey: the receiver pings the members in `about`, and responds with a report on them and on
 * itself.
 */
export interface Survey extends ClusterScoped {
  readonly kind: "survey";
  readonly about: readonly MemberId[];
}

export interface SurveyReport extends ClusterScoped {
  readonly kind: "report";
  /** The number of the sender's current process start. */
  readonly incarnation: number;
  /** The sender's applied index. */
  readonly applied: number;
  readonly isServing: boolean;
  /** True if the sender's disk hangs, or if the sender is stopped at an entry that it can't apply. */
  readonly isStuck: boolean;
  /** The peer URLs that the sender advertises. */
  readonly peerUrls?: readonly string[] | undefined;
  /** How strongly the sender is preferred as leader. */
  readonly leaderPriority: number;
  /** The members named in the survey that have answered the sender's ping. */
  readonly answering: readonly MemberId[];
  /** Whether each member has ever started, keyed by member id in hexadecimal. */
  readonly hasRun: Readonly<Record<string, boolean>>;
  /**
   * The initial members with which the sender agreed to bootstrap the cluster. They are listed because they
   * may already have voted, even if the log doesn't record yet that they have started.
   */
  readonly founders?: readonly bigint[] | undefined;
}

export type HealMessage =
  HealRequest | AdmissionVerdict | Survey | SurveyReport | (PlacementAnnouncement & ClusterScoped);

/** The JSON fields whose value is a 64-bit id in hexadecimal. */
const ID_FIELDS = ["id", "clusterId", "formerId"];
/** The JSON fields whose value is a list of such hexadecimal ids. */
const ID_LIST_FIELDS = ["about", "answering", "founders"];
const REQUESTED_ROLES: readonly RequestedRole[] = ["return", "voter", "spare", "standby"];

export function encodeHealMessage(message: HealMessage): Uint8Array {
  return utf8(jsonWithIds(message.kind === "refused" ? { kind: message.kind, why: message.why } : message));
}

/**
 * Decodes a healing message.
 *
 * @returns `undefined` if the payload is malformed, or is a bootstrap query between initial members.
 */
export function decodeHealMessage(payload: Uint8Array): HealMessage | undefined {
  try {
    const message = JSON.parse(decodeUtf8(payload), (field, value: unknown) => {
      if (ID_FIELDS.includes(field)) return parseHexId(value as string);
      return ID_LIST_FIELDS.includes(field) ? (value as string[]).map((id) => parseHexId(id)) : value;
    }) as HealMessage;
    return isWellFormed(message) ? message : undefined;
  } catch {
    return undefined;
  }
}

function isWellFormed(message: HealMessage): boolean {
  switch (message.kind) {
    case "admit": {
      const { id, name, peerUrls, clientUrls, wish, clusterVersionMax } = message.applicant;
      const areAllStrings = [[name], peerUrls, clientUrls].every((list) =>
        list.every((text) => typeof text === "string"),
      );
      return (
        id > 0n && name !== "" && areAllStrings && REQUESTED_ROLES.includes(wish) && clusterVersionMax > 0
      );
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
