import fs, { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { writeMemberIdentity } from "@quorate/member-directory";
import { writeBrokerConfig } from "./broker-files";
import { defaultDirectories, localCredentials, memberLogin } from "./member-login";

describe("the login of a member on this machine", () => {
  it("is found in its data directory", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "member-login-"));
    expect(memberLogin(dataDir)).toBeUndefined();
    await writeMemberIdentity(dataDir, {
      ...{ name: "m1", memberId: 1n, clusterId: 2n, cluster: "prod", origin: "founder", hasRun: true },
      peers: [],
    });
    writeBrokerConfig(dataDir, {
      name: "m1",
      listenUrl: "nats://0.0.0.0:4223",
      routes: {
        cluster: "prod",
        peerUrl: "http://0.0.0.0:2380",
        advertisedPeerUrl: "http://10.0.0.1:2380",
        peers: [],
      },
    });
    expect(memberLogin(dataDir)).toEqual({
      natsUrl: "nats://127.0.0.1:4223",
      cluster: "prod",
      brokerCredentials: join(dataDir, "broker", "admin.nkey"),
    });
    const broker = { natsUrl: "nats://127.0.0.1:4223", cluster: "prod" };
    const secret = join(dataDir, "broker", "backup.nkey");
    expect(localCredentials(broker, "backup", [tmpdir(), dataDir])).toBe(secret);
    expect(localCredentials({ ...broker, cluster: "other" }, "backup", [dataDir])).toBeUndefined();
    rmSync(dataDir, { recursive: true });
  });

  it("is looked for in the service's directory if the working directory can't be read", () => {
    const listing = jest.spyOn(fs, "readdirSync").mockImplementationOnce(() => {
      throw Object.assign(new Error("permission denied"), { code: "EACCES" });
    });
    expect(defaultDirectories()).toEqual(["/var/lib/quorate/member"]);
    expect(listing).toHaveBeenCalledWith(".");
    listing.mockRestore();
  });
});
