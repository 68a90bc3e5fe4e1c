// Runs the calls of ../with_node.py. Each request and each reply is a line of JSON.
import { createInterface } from "node:readline";
import { getCACertificates } from "node:tls";
import { inspect } from "node:util";
import * as langchain from "./with_langchain.js";
import * as langgraph from "./with_langgraph.js";

/** @import {Ledger, Place} from "./common.js" */

/** @type {Record<string, Record<string, (place: Place) => Promise<any>>>} */
const LIBRARIES = { langchain, langgraph };
/** @type {Map<string, Promise<Ledger>>} */
const ledgers = new Map();

/** @param {{library: string, name: string, place: Place, step: string, number: number}} call */
async function run({ library, name, place, step, number }) {
  const begin = () => LIBRARIES[library][name](place);
  if (step === "check") return begin();
  const ledger = await ledgers.getOrInsertComputed(JSON.stringify([library, name, place]), begin);
  if (step === "write") await ledger.write(number);
  return step === "read" ? ledger.read() : null;
}

// LangGraph only logs it if it cannot create an index.
console.error = (...parts) => {
  throw new Error(parts.join(" "));
};

// This reads the file of NODE_EXTRA_CA_CERTS, which may go afterwards.
getCACertificates();
console.log("ready");

for await (const line of createInterface({ input: process.stdin })) {
  const reply = await run(JSON.parse(line)).then(
    (result) => ({ result }),
    (error) => ({ error: inspect(error) }),
  );
  console.log(JSON.stringify(reply));
}
// The clients of the ledgers are still open.
process.exit();
