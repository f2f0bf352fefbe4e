import { createInterface } from "node:readline";
import { CommandError, usageError } from "../../terminal/command-error";
import { withTerminal } from "../../terminal/prompt";

/**
 * Reads the new password of a user: typed twice, or the first line of standard input.
 *
 * @throws {CommandError} It is empty, the two differ, or there is no terminal.
 */
export async function readNewPassword(user: string, isInteractive: boolean): Promise<string> {
  const password = isInteractive ? await typedTwice(user) : await firstLine();
  if (password === "") throw usageError("The new password is empty.");
  return password;
}

async function typedTwice(user: string): Promise<string> {
  const answers = await withTerminal(async (terminal) => {
    const first = await terminal.askSecret(`Password of ${user}: `);
    return [first, await terminal.askSecret(`Type password of ${user} again for confirmation: `)];
  });
  if (answers === undefined)
    throw new CommandError(
      "There is no terminal to ask for the new password. Give it on standard input, with --interactive=false.",
      2,
    );
  const [first = "", second] = answers;
  if (first !== second) throw usageError("The two passwords are different.");
  return first;
}

async function firstLine(): Promise<string> {
  for await (const line of createInterface({ input: process.stdin })) return line;
  return "";
}
