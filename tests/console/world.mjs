// The running dev cluster, as `cargo xtask` describes it, and its regions' HTTP endpoints.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { promisify } from "node:util";

/** @typedef {{ name: string, resp_port: number, http_port: number }} Region */

export class World {
  /** @param {string} file */
  constructor(file) {
    /** @type {{ lightcone: string, control_port: number, regions: Region[] }} */
    const told = JSON.parse(readFileSync(file, "utf8"));
    this.lightcone = told.lightcone;
    this.controlPort = told.control_port;
    this.regions = told.regions;
  }

  /**
   * The address of a region's HTTP API.
   * @param {string} region
   */
  endpoint(region) {
    const port = this.regions.find(({ name }) => name === region)?.http_port;
    return `http://127.0.0.1:${port}`;
  }

  /**
   * Runs a command of `lightcone` against the first region.
   * @param {string[]} words
   */
  async run(...words) {
    await promisify(execFile)(this.lightcone, [...words, "--at", this.endpoint("us-east")]);
  }

  /**
   * Runs `lightcone fault`.
   * @param {string[]} words
   */
  async fault(...words) {
    await promisify(execFile)(this.lightcone, ["fault", ...words, "--control-port", String(this.controlPort)]);
  }

  /** Heals all links, and waits until they have reconnected, so that the next test starts with a whole cluster. */
  async heal() {
    await this.fault("heal");
    const isWhole = async () => {
      /** @type {{ links: { up: boolean, reported_ms_ago: number }[] }} */
      const { links } = await this.ask("us-east", "GET", "/v1/overview");
      return links.every((link) => link.up && link.reported_ms_ago < 1000);
    };
    if (!(await comes(isWhole))) throw new Error("the links did not reconnect");
  }

  /**
   * Sends a request to a region's HTTP API. Any unsuccessful response is an error, except for a missing record.
   * @param {string} region
   * @param {string} verb
   * @param {string} path
   * @param {unknown} [body]
   * @returns {Promise<any>}
   */
  async ask(region, verb, path, body) {
    const headers = { "content-type": "application/json" };
    const request = body === undefined ? { method: verb } : { method: verb, headers, body: JSON.stringify(body) };
    const answer = await fetch(this.endpoint(region) + path, request);
    if (answer.status === 404) return null;
    if (!answer.ok) throw new Error(`${verb} ${path} in ${region}: ${answer.status} ${await answer.text()}`);
    return answer.json();
  }

  /**
   * @param {string} region
   * @param {string} table
   * @param {string} key
   * @param {string} value
   */
  async write(region, table, key, value) {
    await this.ask(region, "PUT", `/v1/tables/${table}/records/${key}`, { value });
  }

  /**
   * A record's value; null if there is no record.
   * @param {string} region
   * @param {string} table
   * @param {string} key
   * @returns {Promise<any>}
   */
  async read(region, table, key) {
    const record = await this.ask(region, "GET", `/v1/tables/${table}/records/${key}`);
    return record === null ? null : record.value;
  }
}

/** Only a failing test waits this long. The timeout ends such a test, and says nothing about speed. */
export const TIMEOUT_MS = 90_000;

/**
 * True if the condition holds before the timeout.
 * @param {() => Promise<boolean>} holds
 */
export async function comes(holds) {
  const until = Date.now() + TIMEOUT_MS;
  while (!(await holds())) {
    if (Date.now() > until) return false;
    await new Promise((resolve) => setTimeout(resolve, 20));
  }
  return true;
}
