import type { Clock, Timer } from "@quorate/base";
import type { AskedFounder, FounderAnswer } from "@quorate/lifecycle";
import type { Subscription, Transport } from "@quorate/transport";
import type { Subjects } from "@quorate/wire";
import { askFounding, serveFounding } from "../messages/founding-subject";
import { decodeAnswer, encodeAnswer, QUESTION } from "./founder-answer";

export interface FoundersOptions {
  readonly self: bigint;
  /** Returns the initial members to ask now. */
  readonly others: () => readonly { readonly id: bigint; readonly name: string }[];
  /** Returns the current answer of this initial member. */
  readonly answer: () => FounderAnswer;
}

const ANSWER_MS = 500;
const PAUSE_MS = 300;

/** The connection between the initial members of a cluster over the broker. From its creation on it answers the other initial members. */
export class Founders implements Disposable {
  readonly #answering: Subscription;
  /** The kind of the last response of each initial member. */
  readonly #heard = new Map<bigint, FounderAnswer["kind"] | undefined>();
  #hasHeard = false;
  #pause: { readonly timer: Timer; readonly end: () => void } | undefined;

  constructor(
    private readonly options: FoundersOptions,
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      readonly clock: Clock;
    },
  ) {
    this.#answering = serveFounding(
      dependencies,
      options.self,
      ["founders", QUESTION],
      (question, answer) => {
        answer(encodeAnswer(options.answer()));
        const kind = question.hasBegun ? "begun" : "empty";
        if (this.#heard.get(question.asker) === kind) return;
        this.#heard.set(question.asker, kind);
        this.#hasHeard = true;
        this.#pause?.end();
      },
    );
  }

  /** Asks all other initial members at once, and waits for half a second at most. */
  async ask(): Promise<AskedFounder[]> {
    this.#hasHeard = false;
    return Promise.all(this.options.others().map((other) => this.#askOne(other)));
  }

  /** A short pause before the next question. It ends early when another initial member appears or begins. */
  async pause(): Promise<void> {
    if (this.#hasHeard) return;
    await new Promise<void>((resolve) => {
      const end = (): void => {
        this.#pause?.timer.cancel();
        this.#pause = undefined;
        resolve();
      };
      this.#pause = { timer: this.dependencies.clock.setTimer(PAUSE_MS, end), end };
    });
  }

  [Symbol.dispose](): void {
    this.#answering.unsubscribe();
  }

  async #askOne({ id, name }: { readonly id: bigint; readonly name: string }): Promise<AskedFounder> {
    const question = { asker: this.options.self, hasBegun: this.options.answer().kind === "begun" };
    const answer = await askFounding(this.dependencies, id, question, decodeAnswer, ANSWER_MS);
    this.#heard.set(id, answer?.kind);
    return { id, name, answer };
  }
}
