import { FileTooLargeError, readSmallLines, readSmallStream } from "@quorate/files";
import { usageError } from "../terminal/command-error";
import { bytesToArg } from "../terminal/arg-bytes";
import { transactionText } from "./txn-text";
import { trimGoSpace } from "./txn-args";

/** The prompts that `etcdctl txn --interactive` prints before the three blocks of a transaction. */
const TXN_BLOCK_TITLES = [
  "compares:",
  "success requests (get, put, del):",
  "failure requests (get, put, del):",
];
/**
 * The maximum size of a value on standard input. No member accepts more, even with the highest
 * `--max-request-bytes`.
 */
const VALUE_BYTES_MAX = 16 * 2 ** 20;
/**
 * The maximum size of a transaction's text. It is four times the maximum value, because an escaped byte
 * (`\xNN`) takes four characters.
 */
const TXN_TEXT_BYTES_MAX = 4 * VALUE_BYTES_MAX;
/** The approximate memory overhead of one stored line, in addition to its text. */
const LINE_OVERHEAD_BYTES = 64;

/**
 * Reads the value of a put from standard input.
 *
 * @throws {CommandError} The input is empty. That usually comes from an unset variable or a failed command,
 *   and would erase the value.
 */
export async function readValueFromStdin(): Promise<Uint8Array> {
  const value = await readSmallStream(process.stdin, VALUE_BYTES_MAX).catch(rethrowInputError);
  if (value.length > 0) return value;
  throw usageError(
    'There is no value, and standard input is empty. For an empty value, give "" after the key.',
  );
}

/**
 * Reads the text of a transaction from standard input. From a pipe or file, reads all input. From a terminal
 * or in interactive mode, stops at the empty line that ends the third block.
 *
 * @param isInteractive Prints the title of each block before it is read.
 */
export async function readTransactionFromStdin(isInteractive: boolean): Promise<string> {
  if (!isInteractive && !process.stdin.isTTY)
    return transactionText(await readSmallStream(process.stdin, TXN_TEXT_BYTES_MAX).catch(rethrowInputError));
  const lines: string[] = [];
  const remainingTitles = isInteractive ? [...TXN_BLOCK_TITLES] : [];
  const printNextTitle = (): void => {
    const title = remainingTitles.shift();
    if (title !== undefined) process.stdout.write(`${title}\n`);
  };
  let finishedBlockCount = 0;
  let totalBytes = 0;
  printNextTitle();
  for await (const line of inputLines()) {
    totalBytes += line.length + LINE_OVERHEAD_BYTES;
    if (totalBytes > TXN_TEXT_BYTES_MAX) rethrowInputError(new FileTooLargeError(TXN_TEXT_BYTES_MAX, "it"));
    lines.push(line);
    if (trimGoSpace(line) !== "") continue;
    finishedBlockCount += 1;
    if (finishedBlockCount === TXN_BLOCK_TITLES.length) break;
    printNextTitle();
  }
  return lines.join("\n");
}

/**
 * Yields the lines of standard input. Node's readline isn't used, because it replaces bytes that aren't UTF-8
 * and has no size limit.
 *
 * @throws {CommandError} A line is too long.
 */
export async function* inputLines(bytesMax: number = TXN_TEXT_BYTES_MAX): AsyncGenerator<string> {
  try {
    for await (const line of readSmallLines(process.stdin, bytesMax)) yield bytesToArg(line);
  } catch (error) {
    rethrowInputError(error);
  }
}

function rethrowInputError(error: unknown): never {
  throw error instanceof FileTooLargeError
    ? usageError(`Standard input is too large: ${error.message}.`)
    : error;
}
