import { requestPath } from "./get-router";

describe("pathOf", () => {
  it.each([
    ["/health", "/health"],
    ["/health?exclude=/a", "/health"],
    ["http://host/health?a", "/health"],
    ["HTTPS://[::1]:2379/v3/kv/put", "/v3/kv/put"],
    ["http://host", ""],
    ["//health", "/health"],
    ["/v3//kv%2Fput", "/v3/kv/put"],
    ["/he%61lth", "/health"],
    ["/%", "/%"],
    ["*", "*"],
    [undefined, ""],
  ])("takes %j for %j", (url, path) => {
    expect(requestPath({ url })).toBe(path);
  });
});
