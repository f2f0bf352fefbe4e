import { randomInt } from "node:crypto";
import { PortReservations } from "@quorate/programs";

/**
 * The port ranges. Each worker of jest has its own block. All lie below the ports that systems use for
 * outgoing connections.
 */
const BLOCKS = { first: 10_000, size: 1300, count: 16 };
const lowest = BLOCKS.first + (Number(process.env["JEST_WORKER_ID"] ?? 0) % BLOCKS.count) * BLOCKS.size;
let next = randomInt(BLOCKS.size);

/**
 * Finds different free ports on the loopback interface. The port of a member that is down looks free, too. So
 * no other worker gets these ports, and this spec gets them again only after all others of its block.
 */
export async function freePorts(count: number): Promise<number[]> {
  using reservations = new PortReservations();
  const ports: number[] = [];
  for (let tries = 0; ports.length < count; tries += 1) {
    if (tries === BLOCKS.size) throw new Error(`There are no ${count} free ports from ${lowest} on`);
    next += 1;
    const port = lowest + (next % BLOCKS.size);
    if (await reservations.tryReserve("127.0.0.1", port)) ports.push(port);
  }
  return ports;
}
