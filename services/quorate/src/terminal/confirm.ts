import { createInterface } from "node:readline";
import { CommandError } from "./command-error";

/**
 * Asks the user a yes/no question.
 *
 * @throws {CommandError} The user doesn't say yes, or there is no terminal.
 */
export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY)
    throw new CommandError(
      "There is no terminal to ask, so nothing was changed. --yes goes on without asking.",
    );
  process.stderr.write(question);
  const inputLines = createInterface({ input: process.stdin, terminal: false });
  const answer = await inputLines[Symbol.asyncIterator]().next();
  inputLines.close();
  if (answer.done === true || !/^y(?:es)?$/i.test(answer.value.trim()))
    throw new CommandError("Nothing was changed.");
}
