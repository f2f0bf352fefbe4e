import { EndpointPool } from "./endpoint-pool";
import { endpointSettings } from "./endpoint-settings";

describe("the connections to client addresses", () => {
  it("are not opened again after the command has ended, so that its process can end", async () => {
    const pool = new EndpointPool(endpointSettings({ endpoints: "127.0.0.1:2379" }));
    const open = jest.spyOn(pool, "open").mockRejectedValue(new Error("opened"));
    pool[Symbol.dispose]();

    await expect(pool.connection()).rejects.toThrow("The command has ended.");
    expect(open).not.toHaveBeenCalled();
  });
});
