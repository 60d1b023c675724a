-- The load of wrk on an HTTP server:
--
--     wrk ... -s bench/http.lua URL get
--     wrk ... -s bench/http.lua URL signed-put FILE         new files of 1 KiB, over S3
--     wrk ... -s bench/http.lua URL signed-get FILE         the signed requests in turn, again and again
--
-- Thread N reads FILE.N.  A line is the head of one request, with tabs for its line ends.
--
-- Prints requests, bytes, microseconds, and errors.

local threads = 0

function setup(thread)
    thread:set("number", threads)
    threads = threads + 1
end

function init(arguments)
    local method, prefix = arguments[1], arguments[2]
    local body = string.rep("0123456789abcde\n", 64)
    local count = 0

    if method == "signed-put" then
        local heads = assert(io.open(prefix .. "." .. number))
        request = function()
            local head = assert(heads:read(), "too few signed requests")
            return head:gsub("\t", "\r\n") .. body
        end
    elseif method == "signed-get" then
        local heads = {}
        for head in io.lines(prefix .. "." .. number) do
            heads[#heads + 1] = head:gsub("\t", "\r\n")
        end
        request = function()
            count = count % #heads + 1
            return heads[count]
        end
    end
end

function done(summary)
    local errors = summary.errors
    io.write(string.format("\n%d %d %d %d\n", summary.requests, summary.bytes, summary.duration,
        errors.connect + errors.read + errors.write + errors.status))
end
