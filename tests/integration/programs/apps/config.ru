# A Rack application that stores the body of each request, and responds with its database user.
require "pg"

database = PG.connect(ENV.fetch("DATABASE_URL"))
lock = Mutex.new

run(lambda do |request|
  body = request["rack.input"].read
  [200, {}, [lock.synchronize { database.exec_params("SELECT post($1)", [body]).getvalue(0, 0) }]]
end)
