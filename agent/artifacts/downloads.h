// SPDX-License-Identifier: Apache-2.0
// Downloads: the files that artifacts of this node need, each fetched once however many tasks want it at the
// same time, and kept for the next ones. What an agent that was killed had of a file, the next one goes on
// with.
//
//   <dir>/<key>           what is there of the file
//   <dir>/<key>.version   of which boot of this machine it is, what the server calls it, "complete"
//
// A file with a checksum is used again as long as it has that; others for those who have waited since before
// it came, and then only when the server says that they are still the same. Tasks never get these files, but
// copies.
#pragma once
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include <boost/asio/thread_pool.hpp>

#include "agent/artifacts/checksum.h"
#include "base/directory.h"
#include "base/fd.h"
#include "http/client.h"

namespace drover::agent {

struct Download {
    std::string what;  // all that the bytes depend on: address, headers, keys; equal ones share a file
    std::function<http::Request()> request;  // made for each try, for signatures grow old
    bool insecure = false;                   // whoever answers there is believed
    std::optional<Checksum> checksum;
    int64_t wanted_since_ns = INT64_MAX;  // unix
    uint64_t bytes_max = UINT64_MAX;
    int64_t timeout_ns = 0;  // for all of it
};

class Downloads {
 public:
    using File = std::shared_ptr<const UniqueFd>;  // for reading by pread(); others read it, too
    using Done = std::function<void(Result<File>)>;
    using Progress = std::function<void(uint64_t here, uint64_t total)>;  // total 0: not known

    // `pool` does the work. Both outlive this object.
    Downloads(std::string dir, std::string boot_id, boost::asio::thread_pool& pool);
    ~Downloads();  // after the pool has ended
    void stop();   // all that is under way is given up

    // `progress` and `done`, which is called once, come from any thread. The number is for cancel().
    uint64_t get(Download wanted, Progress progress, Done done);
    // It is answered with Cancelled, and the download ends when nobody else waits for it.
    void cancel(uint64_t number);

    const http::Client& client(bool insecure) const { return insecure ? insecure_ : client_; }

 private:
    struct Waiter {
        Progress progress;
        Done done;
    };
    struct Flight;
    struct Version;
    void run(const std::shared_ptr<Flight>& flight);
    Result<File> fetch(Flight& flight);
    Result<File> finish(Flight& flight, UniqueFd file, Version& version);
    Status go_on(Flight& flight, const UniqueFd& file, Version& version);
    bool is_unchanged(Flight& flight, const Version& version);
    void tell(Flight& flight, uint64_t here, uint64_t total);
    void make_room(const Directory& cache);

    const std::string dir_, boot_id_;
    boost::asio::thread_pool& pool_;
    const http::Client client_, insecure_;
    std::mutex mutex_;
    std::map<std::string, std::shared_ptr<Flight>> flights_;  // by key
    uint64_t last_number_ = 0;
    bool stopped_ = false;
};

}  // namespace drover::agent
