import { hexId, parseHexId, textOf, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";

/*
 * Requests about healing are JSON on `Subjects.founding` of the receiver. Only raft-nodes may publish there, so whoever can't be a
 * peer can't ask. Builds without healing don't answer.
 */

/**
 * What a process wants to be if the cluster has no member of its name. Otherwise it inherits the place of that member.
 * - "return": nothing. It only takes its former place.
 * - "voter": one more voter. It is a learner until it has caught up and been stable.
 * - "spare": a learner that takes the place of a silent voter.
 */
export type Wish = "return" | "voter" | "spare";

/** A process without usable data that asks to become a member. */
export interface Applicant {
  /** New, and stored before the first request. So a request may be repeated, also after a crash. */
  readonly id: MemberId;
  /** The member of this name is its former self. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
  readonly wish: Wish;
  /** The highest cluster version that it can apply. */
  readonly clusterVersionMax: number;
  /** The cluster to which it belongs, if it knows that. */
  readonly clusterId?: bigint | undefined;
  /** The id in the data that it still has. A member that a person has removed must not come back by itself. */
  readonly formerId?: MemberId | undefined;
}

/** A request to the leader. */
export type HealRequest =
  /** `isTrial`: nothing changes, and "granted" says that the applicant would be admitted now. */
  | { readonly kind: "admit"; readonly applicant: Applicant; readonly isTrial: boolean }
  /** The verdict is "expired" if this id was removed. */
  | { readonly kind: "check"; readonly id: MemberId; readonly clusterId: bigint }
  /** The member leaves for good, and the cluster gets smaller. `ifSilent`: only once nobody hears it. */
  | { readonly kind: "leave"; readonly id: MemberId; readonly ifSilent?: boolean };

/** `why` is a text for people. */
export type Verdict =
  | { readonly kind: "granted"; readonly clusterId: bigint }
  | { readonly kind: "wait"; readonly why: string }
  /** The id was removed. An applicant must ask with a new one. */
  | { readonly kind: "expired"; readonly why: string }
  /** Only a person can change this. */
  | { readonly kind: "refused"; readonly why: string };

/** The receiver asks the members in `about` for a sign of life, and answers with a report. */
export interface Survey {
  readonly kind: "survey";
  readonly about: readonly MemberId[];
}

export interface SurveyReport {
  readonly kind: "report";
  readonly incarnation: number;
  readonly applied: number;
  readonly isServing: boolean;
  /** The members of the survey that have answered the sender. */
  readonly answering: readonly MemberId[];
}

export type HealMessage = HealRequest | Verdict | Survey | SurveyReport;

const ID_FIELDS = ["id", "clusterId", "formerId"];
const ID_LISTS = ["about", "answering"];
const WISHES: readonly Wish[] = ["return", "voter", "spare"];

export function encodeHealMessage(message: HealMessage): Uint8Array {
  return utf8(
    JSON.stringify(message, (_, value: unknown) => (typeof value === "bigint" ? hexId(value) : value)),
  );
}

/** @returns `undefined` if it is malformed, or a question of a founder. */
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
      return id > 0n && name !== "" && hasTexts && WISHES.includes(wish) && clusterVersionMax > 0;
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
      return Array.isArray(message.about);
    case "report":
      return Array.isArray(message.answering) && message.applied >= 0 && message.incarnation >= 0;
    default:
      return false;
  }
}
