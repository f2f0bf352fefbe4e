import { parseCommand } from "@quorate/testing";
import { InteractionEnvironment } from "../../../libs/raft/testing/interaction-environment";

/** Raft cores that are controlled by the commands of `libs/raft/src/testdata`. */
export class RaftScene {
  readonly #environment = new InteractionEnvironment();
  #line = 0;

  constructor(...commands: readonly string[]) {
    this.play(...commands);
  }

  /**
   * Runs commands one after another.
   *
   * @returns Their output, line by line.
   */
  play(...commands: readonly string[]): string[] {
    return commands.flatMap((text) => {
      const output = this.#environment.run(parseCommand(text, (this.#line += 1)));
      return output.split("\n").filter((line) => line !== "");
    });
  }

  /** A member's state in one line: role, term, vote, leader, log, commit and applied index. */
  status(member: string): string {
    return this.play(`status ${member}`)[0]!;
  }
}

/** The lines that contain all of `words`. */
export function linesWith(lines: readonly string[], ...words: readonly string[]): string[] {
  return lines.filter((line) => words.every((word) => line.includes(word)));
}
