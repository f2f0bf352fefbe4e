import { targetAddressOf } from "./agent-status";

describe("the target of an agent of an earlier build", () => {
  it.each([
    ["s3://b/prefix/ at s3.amazonaws.com", "s3://b/prefix/"],
    ["/backups at home", "/backups at home"],
  ])("%s has the address %s", (target, address) => {
    expect(targetAddressOf({ target })).toBe(address);
  });
});
