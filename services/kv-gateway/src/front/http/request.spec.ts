import { PassThrough } from "node:stream";
import { VirtualTime } from "@quorate/base";
import type { HttpRequest } from "@quorate/http-server";
import { IncompleteRequests } from "@quorate/memory";
import { readBody } from "./request";

/**
 * Reads a body of four bytes, of which `sent` comes with the headers. Its end never comes.
 *
 * @returns What is known after the time limit.
 */
async function resultsOf(sent: string, version: 1 | 2): Promise<unknown[]> {
  const time = new VirtualTime();
  const head = { headers: { "content-length": "4" }, complete: false, ...(version === 1 && { socket: {} }) };
  const request = Object.assign(new PassThrough(), head);
  const results: unknown[] = [];
  const incomplete = new IncompleteRequests({ bytesMax: 100, timeoutMs: 1000 }, time);
  request.write(sent);
  readBody(request as unknown as HttpRequest, 100, incomplete, (result) => results.push(result));
  await new Promise(setImmediate);
  time.advance(1000);
  return results;
}

describe("readBody", () => {
  it.each([
    ["", 1],
    ["abc", 1],
    ["", 2],
    ["abcd", 2],
  ] as const)("gives up a body that stops after %j over HTTP/%d", async (sent, version) => {
    expect(await resultsOf(sent, version)).toEqual(["too-late"]);
  });

  it("starts no timer for a body of HTTP/1 that has come with its headers", async () => {
    expect(await resultsOf("abcd", 1)).toEqual([]);
  });
});
