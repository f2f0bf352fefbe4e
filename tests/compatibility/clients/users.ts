import { HttpCaller } from "../../harness/http-caller";

/** The user of the clients under test. */
export const CLIENT = { username: "client", password: "client's" } as const;

/** The value of `--user` for the administrator. */
export const ROOT_LOGIN = "root:root's";

/** Turns authentication on. `CLIENT` may then use the keys with these prefixes, and nothing else. */
export async function enableUsers(address: string, ...prefixes: readonly string[]): Promise<void> {
  const http = new HttpCaller(address);
  const base64 = (text: string): string => Buffer.from(text).toString("base64");
  const send = async (path: string, body: object): Promise<void> => {
    const { status, text } = await http.post(`/v3/auth/${path}`, body);
    if (status !== 200) throw new Error(`${path}: ${text}`);
  };
  await send("user/add", { name: "root", password: "root's" });
  await send("user/grant", { user: "root", role: "root" });
  await send("role/add", { name: "clients" });
  for (const prefix of prefixes) {
    const end = prefix.slice(0, -1) + String.fromCharCode(prefix.charCodeAt(prefix.length - 1) + 1);
    const perm = { permType: "READWRITE", key: base64(prefix), range_end: base64(end) };
    await send("role/grant", { name: "clients", perm });
  }
  await send("user/add", { name: CLIENT.username, password: CLIENT.password });
  await send("user/grant", { user: CLIENT.username, role: "clients" });
  await send("enable", {});
}
