import { testCertificate, testKey } from "@quorate/testing";
import { parseMemberOptions } from "../options/member-options";
import { planOfMember } from "./check-plan";
import { checkOpenAddresses } from "./open-addresses";

const FILES = [
  ...[`--cert-file=${testCertificate("server")}`, `--key-file=${testKey("server")}`, "--trusted-ca-file=/ca"],
  ...["--peer-cert-file=/c", "--peer-key-file=/k", "--peer-trusted-ca-file=/ca"],
];

describe("checkOpenAddresses", () => {
  function found(...argv: readonly string[]): string[] {
    const { options } = parseMemberOptions(["--name=m1", ...argv], {});
    return checkOpenAddresses(planOfMember(options).open).map(({ subject, text }) => `${subject} ${text}`);
  }
  const listening = (scheme: string, nats: string): string[] => [
    ...[
      `--listen-client-urls=${scheme}://0.0.0.0:2379`,
      `--listen-client-http-urls=${scheme}://0.0.0.0:2378`,
    ],
    ...[`--listen-peer-urls=${scheme}://0.0.0.0:2380`, `--listen-nats-url=${nats}://0.0.0.0:4222`],
  ];

  it("names each address of a member that everybody may use", () => {
    expect(found(...listening("http", "nats"))).toEqual([
      expect.stringMatching(/^--listen-client-urls .* INSECURE unless users are turned on/),
      expect.stringMatching(/^--listen-client-http-urls .* INSECURE unless users are turned on/),
      expect.stringMatching(/^--listen-nats-url .* INSECURE unless users are turned on/),
      expect.stringMatching(/^--listen-peer-urls .* INSECURE: whoever reaches it can act as a member/),
    ]);
  });

  it("is silent about addresses that need certificates, and those on this machine", () => {
    expect(found(...listening("https", "tls"), ...FILES)).toEqual([]);
    expect(found()).toEqual([]);
  });
});
