import { parseEndpoints } from "./endpoint-settings";

describe("parseEndpoints", () => {
  it.each([
    ["127.0.0.1:2379", false, { host: "127.0.0.1", port: 2379 }],
    ["127.0.0.1:2379", true, { host: "127.0.0.1", port: 2379 }],
    [":2379", false, { host: "127.0.0.1", port: 2379 }],
    ["[::1]:80", false, { host: "::1", port: 80 }],
    ["unix:///run/quorate", false, { path: "/run/quorate" }],
    ["unix://m1", true, { path: "m1" }],
  ])("reads %s, which uses TLS only if the flags say so (%s)", (text, usesTls, target) => {
    expect(parseEndpoints(text, usesTls)).toEqual([{ text, isTls: usesTls, target }]);
  });

  it("lets the scheme decide about TLS", () => {
    const addresses = parseEndpoints("http://a:1, https://b:2/,unixs:///c", true);
    expect(addresses.map(({ isTls }) => isTls)).toEqual([false, true, true]);
    expect(parseEndpoints("https://b:2", false)[0]).toMatchObject({ isTls: true });
  });

  it.each(["", "a", "a:0", "a:65536", "ftp://a:1", ",", "http://a:1/path", "a b:1"])(
    "refuses '%s'",
    (text) => {
      expect(() => parseEndpoints(text, false)).toThrow("is not an address such as 127.0.0.1:2379");
    },
  );
});
