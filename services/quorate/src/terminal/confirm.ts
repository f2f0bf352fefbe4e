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
  const lines = createInterface({ input: process.stdin, terminal: false });
  const line = await lines[Symbol.asyncIterator]().next();
  lines.close();
  if (line.done === true || !/^y(?:es)?$/i.test(line.value.trim()))
    throw new CommandError("Nothing was changed.");
}
