import { hexId, type Clock, type Timer } from "@quorate/base";
import { unstartedVoterProblem } from "@quorate/inspection";
import type { NodeStatus } from "@quorate/wire";
import type { Logger } from "@quorate/service";
import type { Founders } from "./founders";
import { describeCopies, LOST_DISKS_REMEDY } from "./founding-texts";
import { judgeOthers, supersededText, type OwnCluster } from "./judge-others";

const LOOK_EVERY_MS = 5000;
/** Much longer than an election takes. */
const LEADERLESS_MS = 10_000;
const REPEAT_TEXT_MS = 60_000;

/** While a member with data finds no leader, it logs the situation of the other voters. */
export class LeaderlessWatch implements Disposable {
  #timer: Timer;
  #logAt: number;

  constructor(
    private readonly options: { readonly own: () => OwnCluster },
    private readonly dependencies: {
      readonly founders: Pick<Founders, "ask">;
      readonly clock: Clock;
      readonly logger: Logger;
      readonly status: () => Pick<NodeStatus, "leader" | "members"> | undefined;
      readonly superseded: (why: string) => void;
    },
  ) {
    this.#logAt = dependencies.clock.now() + LEADERLESS_MS;
    this.#timer = this.#next();
  }

  [Symbol.dispose](): void {
    this.#timer.cancel();
  }

  #next(): Timer {
    return this.dependencies.clock.setTimer(LOOK_EVERY_MS, () => {
      this.#timer = this.#next();
      this.#look();
    });
  }

  #look(): void {
    const { clock, status, founders } = this.dependencies;
    const now = clock.now();
    if (status()?.leader !== undefined) this.#logAt = now + LEADERLESS_MS;
    if (now < this.#logAt) return;
    this.#logAt = now + REPEAT_TEXT_MS;
    void founders.ask().then((others) => this.#log(others));
  }

  #log(others: Awaited<ReturnType<Founders["ask"]>>): void {
    const { logger, superseded, status } = this.dependencies;
    const own = this.options.own();
    const found = judgeOthers(own, others);
    const why = supersededText(own, found);
    if (why !== undefined) return superseded(why);
    const { empty, silent, copies } = found;
    const voters = (status()?.members ?? []).filter(({ learner }) => !learner);
    const unstarted = unstartedVoterProblem(
      voters.map(({ id, name }) => ({
        id: hexId(id),
        isUnstarted: name === "",
        answers: !others.some((other) => other.id === id && other.answer === undefined),
      })),
    );
    logger.warn(unstarted?.text ?? "there is no leader: a majority of the voters must run with their data", {
      data: describeCopies([{ name: own.name, copy: own.copy }, ...copies]),
      ...(empty.length > 0 && { emptyDisks: empty.join(", ") }),
      ...(silent.length > 0 && { noAnswer: silent.join(", ") }),
      remedy: unstarted?.remedy ?? LOST_DISKS_REMEDY,
    });
  }
}
