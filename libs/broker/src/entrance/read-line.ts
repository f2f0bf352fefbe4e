import type { Socket } from "node:net";

/**
 * Reads the first line, with its end. The socket is paused afterwards, and has the bytes that follow.
 *
 * @returns `undefined` if the socket ends before, or the line is longer than `bytesMax`.
 */
export function readLine(socket: Socket, bytesMax: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const finish = (line: string | undefined): void => {
      socket.off("data", take).off("end", fail).off("close", fail);
      resolve(line);
    };
    const fail = (): void => finish(undefined);
    const take = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk]);
      const end = received.indexOf("\n") + 1;
      if (end === 0 && received.length <= bytesMax) return;
      if (end === 0 || end > bytesMax) return fail();
      socket.pause();
      if (end < received.length) socket.unshift(received.subarray(end));
      finish(received.toString("utf8", 0, end));
    };
    socket.on("data", take).once("end", fail).once("close", fail);
  });
}
