import { hexId, parseHexId, textOf, utf8 } from "@quorate/base";
import { agreementOf, agreementText, type Agreement, type AgreementText } from "./founding-record";

/** How much of the cluster's data a member holds. */
export interface CopyStatus {
  /** In hexadecimal. */
  readonly clusterId: string;
  readonly revision: number;
  /** The last index of its log. */
  readonly lastIndex: number;
  readonly appliedIndex: number;
  /** Whether it knows a leader, which means that the cluster serves. */
  readonly hasLeader: boolean;
}

/** The answer of a founder to another one. */
export type FounderAnswer =
  | {
      readonly kind: "empty";
      readonly directoryId: string;
      /** The founders in its `--initial-cluster-without`. */
      readonly without: readonly bigint[];
    }
  | {
      readonly kind: "begun";
      /** `undefined`: an earlier build has begun the cluster, or a backup was restored. */
      readonly agreement: Agreement | undefined;
      /** `undefined`: the member is still starting. */
      readonly copy: CopyStatus | undefined;
    };

export interface FounderQuestion {
  readonly requester: bigint;
  readonly hasBegun: boolean;
}

interface AnswerText extends AgreementText {
  readonly state: "empty" | "begun";
  readonly directoryId?: string;
  readonly without?: readonly string[];
  readonly copy?: CopyStatus;
}

/** The field is named `asker` on the wire. */
export function encodeQuestion({ requester, hasBegun }: FounderQuestion): Uint8Array {
  return utf8(JSON.stringify({ asker: hexId(requester), hasBegun }));
}

/** @returns `undefined` if the question is malformed. */
export function decodeQuestion(payload: Uint8Array): FounderQuestion | undefined {
  return readJson(payload, (given: { readonly asker: string; readonly hasBegun: boolean }) => ({
    requester: parseHexId(given.asker),
    hasBegun: given.hasBegun,
  }));
}

export function encodeAnswer(answer: FounderAnswer): Uint8Array {
  return utf8(JSON.stringify(textForm(answer)));
}

/** @returns `undefined` if the answer is malformed. */
export function decodeAnswer(payload: Uint8Array): FounderAnswer | undefined {
  return readJson(payload, (given: AnswerText): FounderAnswer | undefined => {
    const { state, directoryId, without = [], copy } = given;
    if (state === "empty" && directoryId !== undefined)
      return { kind: "empty", directoryId, without: without.map(parseHexId) };
    if (state !== "begun") return undefined;
    return { kind: "begun", agreement: agreementOf(given), copy };
  });
}

function textForm(answer: FounderAnswer): AnswerText {
  if (answer.kind === "empty") {
    const { directoryId, without } = answer;
    return { state: "empty", directoryId, without: without.map(hexId) };
  }
  const { agreement, copy } = answer;
  return { state: "begun", ...agreementText(agreement), ...(copy && { copy }) };
}

function readJson<Given, Read>(payload: Uint8Array, read: (given: Given) => Read): Read | undefined {
  try {
    return read(JSON.parse(textOf(payload)) as Given);
  } catch {
    return undefined; // any client may publish here, so a malformed answer counts as none
  }
}
