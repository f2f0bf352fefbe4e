import { createInterface } from "node:readline";
import { CommandError } from "./command-error";

/** @throws {CommandError} The response is not yes, or there is no terminal to give one. */
export async function confirm(question: string): Promise<void> {
  if (!process.stdin.isTTY)
    throw new CommandError(
      "There is no terminal to ask, so nothing was changed. --yes goes on without asking.",
    );
  process.stderr.write(question);
  const lines = createInterface({ input: process.stdin, terminal: false });
  const answer = await lines[Symbol.asyncIterator]().next();
  lines.close();
  if (answer.done === true || !/^y(?:es)?$/i.test(answer.value.trim()))
    throw new CommandError("Nothing was changed.");
}
