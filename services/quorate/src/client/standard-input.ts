import { buffer as readAll } from "node:stream/consumers";
import { usageError } from "../terminal/command-error";
import { wordOf } from "../terminal/word-bytes";
import { transactionText } from "./txn-text";
import { trimmed } from "./txn-words";

/** etcdctl's titles of the three blocks. */
const TITLES = ["compares:", "success requests (get, put, del):", "failure requests (get, put, del):"];
const NEWLINE = 0x0a;

/** @throws {CommandError} The input is empty. That is mostly an unset variable or a failed command, and would erase the value. */
export async function readValue(): Promise<Uint8Array> {
  const value = await readAll(process.stdin);
  if (value.length > 0) return value;
  throw usageError(
    'There is no value, and standard input is empty. For an empty value, give "" after the key.',
  );
}

/**
 * Reads a transaction: all of the input, or in a terminal until the empty line that ends the third block.
 *
 * @param isInteractive Prints the title of each block before it is read.
 */
export async function readTransaction(isInteractive: boolean): Promise<string> {
  if (!isInteractive && !process.stdin.isTTY) return transactionText(await readAll(process.stdin));
  const lines: string[] = [];
  const titles = isInteractive ? [...TITLES] : [];
  const printTitle = (): void => {
    const title = titles.shift();
    if (title !== undefined) process.stdout.write(`${title}\n`);
  };
  let blocks = 0;
  printTitle();
  for await (const line of inputLines()) {
    lines.push(line);
    if (trimmed(line) !== "") continue;
    blocks += 1;
    if (blocks === TITLES.length) break;
    printTitle();
  }
  return lines.join("\n");
}

/** Node's readline would replace bytes that aren't UTF-8. */
export async function* inputLines(): AsyncGenerator<string> {
  let rest = Buffer.alloc(0);
  for await (const chunk of process.stdin as AsyncIterable<Buffer>) {
    rest = Buffer.concat([rest, chunk]);
    for (let end = rest.indexOf(NEWLINE); end >= 0; end = rest.indexOf(NEWLINE)) {
      yield wordOf(rest.subarray(0, end));
      rest = rest.subarray(end + 1);
    }
  }
  yield wordOf(rest);
}
