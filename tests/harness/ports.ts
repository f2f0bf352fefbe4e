import { HeldPorts } from "@quorate/programs";

/** Finds different free ports on the loopback interface. Any process may take them afterwards, so use them soon. */
export async function freePorts(count: number): Promise<number[]> {
  using held = new HeldPorts();
  return await held.reserve(count);
}
