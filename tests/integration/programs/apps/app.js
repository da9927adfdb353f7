// A request handler that stores the body of each request, and responds with its database user.
const { text } = require("node:stream/consumers");
const { Pool } = require("pg");

const pool = new Pool({ connectionString: process.env.DATABASE_URL, max: 2 });

module.exports = async (request, response) => {
  const { rows } = await pool.query("SELECT post($1)", [await text(request)]);
  response.end(rows[0].post);
};
