import { hexId, parseHexId, textOf, utf8 } from "@quorate/base";
import type { Acceptor, Ballot, BallotQuestion, Choice, Report } from "./ballot";

// Reports and ballots in JSON, for messages and for the file of a member. Ids are in hexadecimal.

interface ChoiceText {
  readonly source: string;
  readonly directories: Readonly<Record<string, string>>;
  readonly cluster?: string | undefined;
}

interface BallotText {
  readonly round: number;
  readonly proposer: string;
}

export interface AcceptorText {
  readonly promised: BallotText;
  readonly accepted?: { readonly ballot: BallotText; readonly choice: ChoiceText } | undefined;
  readonly chosen?: ChoiceText | undefined;
}

export interface ReportText {
  readonly member: string;
  readonly directoryId: string;
  readonly term: number;
  readonly index: number;
  readonly voters: readonly (readonly string[])[];
  readonly acceptor: AcceptorText;
}

export function acceptorText({ promised, accepted, chosen }: Acceptor): AcceptorText {
  return {
    promised: ballotText(promised),
    accepted: accepted && { ballot: ballotText(accepted.ballot), choice: choiceText(accepted.choice) },
    chosen: chosen && choiceText(chosen),
  };
}

export function acceptorOf({ promised, accepted, chosen }: AcceptorText): Acceptor {
  return {
    promised: ballotOf(promised),
    accepted: accepted && { ballot: ballotOf(accepted.ballot), choice: choiceOf(accepted.choice) },
    chosen: chosen && choiceOf(chosen),
  };
}

export function reportText({ memberId, directoryId, last, voters, acceptor }: Report): ReportText {
  return {
    member: hexId(memberId),
    directoryId,
    ...last,
    voters: voters.map((ids) => ids.map(hexId)),
    acceptor: acceptorText(acceptor),
  };
}

export function reportOf({ member, directoryId, term, index, voters, acceptor }: ReportText): Report {
  return {
    memberId: parseHexId(member),
    directoryId,
    last: { term, index },
    voters: voters.map((ids) => ids.map(parseHexId)),
    acceptor: acceptorOf(acceptor),
  };
}

/** A question to a member. Members that don't take data over read only the first two fields, which the question of a founder has, too. */
export function encodeBallotQuestion(
  requester: bigint,
  clusterId: bigint,
  question: BallotQuestion,
): Uint8Array {
  const takeover = {
    cluster: hexId(clusterId),
    kind: question.kind,
    ...(question.kind !== "report" && { ballot: ballotText(question.ballot) }),
    ...(question.kind === "accept" && { choice: choiceText(question.choice) }),
  };
  return utf8(JSON.stringify({ asker: hexId(requester), hasBegun: true, takeover }));
}

/** @returns `undefined` for the question of a founder without data, of a member of another cluster, or a malformed one. */
export function decodeBallotQuestion(payload: Uint8Array, clusterId: bigint): BallotQuestion | undefined {
  try {
    const { takeover } = JSON.parse(textOf(payload)) as {
      readonly takeover?: {
        readonly cluster: string;
        readonly kind: BallotQuestion["kind"];
        readonly ballot: BallotText;
        readonly choice: ChoiceText;
      };
    };
    if (takeover?.cluster !== hexId(clusterId)) return undefined;
    const { kind } = takeover;
    if (kind === "report") return { kind };
    const ballot = ballotOf(takeover.ballot);
    if (kind === "prepare") return { kind, ballot };
    return kind === "accept" ? { kind, ballot, choice: choiceOf(takeover.choice) } : undefined;
  } catch {
    return undefined; // any client may publish here
  }
}

function ballotText({ round, proposer }: Ballot): BallotText {
  return { round, proposer: hexId(proposer) };
}

function ballotOf({ round, proposer }: BallotText): Ballot {
  if (!Number.isSafeInteger(round) || round < 0) throw new RangeError("the round of a ballot is a number");
  return { round, proposer: parseHexId(proposer) };
}

function choiceText({ source, directories, cluster }: Choice): ChoiceText {
  return {
    cluster,
    source: hexId(source),
    directories: Object.fromEntries([...directories].map(([id, directory]) => [hexId(id), directory])),
  };
}

function choiceOf({ source, directories, cluster }: ChoiceText): Choice {
  return {
    cluster,
    source: parseHexId(source),
    directories: new Map(Object.entries(directories).map(([id, directory]) => [parseHexId(id), directory])),
  };
}
