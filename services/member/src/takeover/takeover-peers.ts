import { hexId } from "@quorate/base";
import { askFounding, serveFounding } from "@quorate/raft-node";
import { ID, TEXTS_BY_ID } from "@quorate/storage";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import * as z from "zod";
import type { BallotQuestion, Report } from "./ballot";
import { decodeBallotQuestion, encodeBallotQuestion, REPORT, reportFields } from "./ballot-text";

/** The response of another member. */
export type PeerAnswer =
  /** It takes data of etcd over, too. */
  | { readonly kind: "report"; readonly report: Report; readonly agrees: boolean }
  /** It runs already, so the choice was made. `directories`: those of the choice, if it is the source. */
  | {
      readonly kind: "running";
      readonly clusterId: bigint | undefined;
      readonly directories: ReadonlyMap<bigint, string>;
    }
  /** Its data directory is empty. */
  | { readonly kind: "empty" }
  | { readonly kind: "none" };

export interface TakeoverPeersOptions {
  readonly self: bigint;
  readonly clusterId: bigint;
  /** Answers a question. What it has promised must be on disk when it returns. */
  readonly answer: (question: BallotQuestion) => { readonly report: Report; readonly agrees: boolean };
}

const ANSWER = z.object({
  state: z.string().optional(),
  takeover: z.object({ report: REPORT, agrees: z.boolean() }).optional(),
  copy: z.object({ clusterId: ID.optional() }).optional(),
  clusterId: ID.optional(),
  directories: TEXTS_BY_ID.prefault({}),
});

const ANSWER_MS = 500;

/**
 * The connection between the members of a stopped etcd cluster. It uses the subjects on which initial members talk, so that an initial member with an
 * empty disk hears that there are data, and members that run already answer.
 */
export class TakeoverPeers implements Disposable {
  readonly #answering: Subscription;

  /** From now on it answers the others. */
  constructor(
    private readonly options: TakeoverPeersOptions,
    private readonly dependencies: { readonly transport: Transport; readonly subjects: Subjects },
  ) {
    const { self, clusterId, answer } = options;
    // Each initial member gets a response, also one that asks for no ballot.
    const read = (payload: Uint8Array) => ({ question: decodeBallotQuestion(payload, clusterId) });
    this.#answering = serveFounding(dependencies, self, ["founders", read], ({ question }, reply) => {
      const { report, agrees } = answer(question ?? { kind: "report" });
      const copy = {
        clusterId: hexId(clusterId),
        revision: 0,
        lastIndex: report.last.index,
        appliedIndex: report.last.index,
        hasLeader: false,
      };
      const takeover = question && { report: reportFields(report), agrees };
      reply({ state: "begun", copy, takeover });
    });
  }

  [Symbol.dispose](): void {
    this.#answering.unsubscribe();
  }

  /** Asks all members at once, and waits for half a second at most. */
  ask(members: readonly bigint[], question: BallotQuestion): Promise<ReadonlyMap<bigint, PeerAnswer>> {
    const asked = members.map(async (id) => [id, await this.#askOne(id, question)] as const);
    return Promise.all(asked).then((answers) => new Map(answers));
  }

  async #askOne(id: bigint, question: BallotQuestion): Promise<PeerAnswer> {
    const { self, clusterId } = this.options;
    const payload = encodeBallotQuestion(self, clusterId, question);
    const answer = await askFounding(this.dependencies, id, payload, ANSWER, ANSWER_MS);
    if (answer === undefined) return { kind: "none" };
    const { state, takeover, copy, directories } = answer;
    if (state === "empty") return { kind: "empty" };
    if (takeover !== undefined) return { kind: "report", ...takeover };
    return { kind: "running", clusterId: copy?.clusterId ?? answer.clusterId, directories };
  }
}
